#include "binding/log_object.h"

namespace clustor {

// pump(deliver): without delivery JavaScript hears of what is done from the next one that delivers.
Napi::Value LogObject::Pump(const Napi::CallbackInfo& info) {
  handle_->completions().HoldBack();
  const bool worked = handle_->log().Pump();
  if (info[0].ToBoolean()) handle_->completions().Deliver();
  return Napi::Boolean::New(info.Env(), worked);
}

}  // namespace clustor
