#include "binding/node_addon_api.h"

namespace clustor {

bool IsCallAborted(napi_env env) {
  // Node-API has no such question, but it refuses a comparison in exactly these two cases.
  napi_value undefined = nullptr;
  bool is_equal = false;
  return napi_get_undefined(env, &undefined) != napi_ok ||
         napi_strict_equals(env, undefined, undefined, &is_equal) != napi_ok;
}

void ThrowLastError(napi_env env) {
  // An empty value has no environment. The failure that made it has been reported.
  const napi_extended_error_info* last = nullptr;
  if (env == nullptr || napi_get_last_error_info(env, &last) != napi_ok) return;
  const char* const message = last->error_message ? last->error_message : "a Node-API call failed";
  if (!IsCallAborted(env)) napi_throw_error(env, nullptr, message);
}

}  // namespace clustor
