// Shared pointers as JavaScript objects. A handle's type is checked whenever it comes back.
#pragma once

#include <memory>
#include <utility>

#include "base/status.h"
#include "binding/js_error.h"
#include "binding/node_addon_api.h"

namespace clustor {

// The address of this variable tells the types apart, and also the copies of the addon.
template <typename Native>
inline char handle_type = 0;

template <typename Native>
napi_type_tag TagOf() {
  return {0x5d1c7e2a90b34f68, reinterpret_cast<uintptr_t>(&handle_type<Native>)};
}

// Null for a null pointer.
template <typename Native>
Napi::Value ToHandle(Napi::Env env, std::shared_ptr<Native> native) {
  if (native == nullptr) return env.Null();
  const Napi::Object object = Napi::Object::New(env);
  const napi_type_tag tag = TagOf<Native>();
  auto* const owner = new std::shared_ptr<Native>(std::move(native));
  const auto finalize = [](napi_env, void* data, void*) {
    delete static_cast<std::shared_ptr<Native>*>(data);
  };
  if (napi_wrap(env, object, owner, finalize, nullptr, nullptr) != napi_ok) {
    delete owner;
    return env.Null();
  }
  napi_type_tag_object(env, object, &tag);
  return object;
}

// Null for anything but such a handle.
template <typename Native>
std::shared_ptr<Native> FromHandle(const Napi::Value& value) {
  const napi_type_tag tag = TagOf<Native>();
  bool is_tagged = false;
  void* owner = nullptr;
  if (!value.IsObject()) return nullptr;
  napi_check_object_type_tag(value.Env(), value, &tag, &is_tagged);
  if (!is_tagged || napi_unwrap(value.Env(), value, &owner) != napi_ok) return nullptr;
  return *static_cast<std::shared_ptr<Native>*>(owner);
}

// These make the current native function throw, and give it a value to return.
inline Napi::Value Throw(const Napi::CallbackInfo& info, const Status& status) {
  ThrowStatus(info.Env(), status);
  return info.Env().Undefined();
}

inline Napi::Value ThrowUsage(const Napi::CallbackInfo& info, const char* usage) {
  return Throw(info, Status(StatusCode::kInvalidArgument, usage));
}

}  // namespace clustor
