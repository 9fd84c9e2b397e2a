// Shared pointers as JavaScript externals. A handle's type is checked whenever it comes back.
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

// The last handle whose tag this thread has checked. That check takes longer than most calls.
template <typename Native>
inline thread_local void* checked_handle = nullptr;

// Null for a null pointer.
template <typename Native>
Napi::Value ToHandle(Napi::Env env, std::shared_ptr<Native> native) {
  if (native == nullptr) return env.Null();
  const napi_type_tag tag = TagOf<Native>();
  auto* const owner = new std::shared_ptr<Native>(std::move(native));
  const auto finalize = [](napi_env, void* data, void*) {
    if (checked_handle<Native> == data) checked_handle<Native> = nullptr;
    delete static_cast<std::shared_ptr<Native>*>(data);
  };
  napi_value handle = nullptr;
  if (napi_create_external(env, owner, finalize, nullptr, &handle) != napi_ok) {
    delete owner;
    return env.Null();
  }
  napi_type_tag_object(env, handle, &tag);
  return Napi::Value(env, handle);
}

// Null for anything but such a handle.
template <typename Native>
std::shared_ptr<Native> FromHandle(const Napi::Value& value) {
  void* owner = nullptr;
  if (napi_get_value_external(value.Env(), value, &owner) != napi_ok || !owner) return nullptr;
  if (owner != checked_handle<Native>) {
    const napi_type_tag tag = TagOf<Native>();
    bool is_tagged = false;
    napi_check_object_type_tag(value.Env(), value, &tag, &is_tagged);
    if (!is_tagged) return nullptr;
    checked_handle<Native> = owner;
  }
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
