// node-addon-api, configured so that a failed call never aborts the process. Include this header,
// never <napi.h>, which does not compile by itself.
//
// A worker thread can be terminated, and a getter can throw, in the middle of any native function.
// From then on most calls of Node-API fail, and node-addon-api returns empty values. As shipped, it
// aborts when such a value is used. Here every use of one fails again, so a function needs no
// checks to reach its end. What it reads meanwhile is false, zero, "" or absent. Therefore:
//
// - Never dereference or write through what a call has returned without checking it.
// - Ask IsCallAborted before a change that depends on optional arguments. AsyncTask does so itself.
// - Make promises with AsyncTask only. After a failure Napi::Promise::Deferred is uninitialized.
#pragma once

#define NAPI_VERSION 8
#define NAPI_DISABLE_CPP_EXCEPTIONS
// For the few places where node-addon-api throws without the macros below.
#define NODE_API_SWALLOW_UNTHROWABLE_EXCEPTIONS
// Electron forbids external buffers: bytes handed to JavaScript are copied.
#define NODE_API_NO_EXTERNAL_BUFFERS_ALLOWED

// napi.h defines the macros and then includes the code that uses them. The include guard of that
// code holds it back until they are replaced.
#define SRC_NAPI_INL_H_
#include <napi.h>
#undef SRC_NAPI_INL_H_

namespace clustor {

// Whether an exception is pending or the environment is being terminated. Either lasts until the
// native function returns.
bool IsCallAborted(napi_env env);

// Throws the error of the last call of Node-API, unless the call is aborted already.
void ThrowLastError(napi_env env);

}  // namespace clustor

#undef NAPI_THROW_IF_FAILED
#define NAPI_THROW_IF_FAILED(env, status, ...) \
  if ((status) != napi_ok) {                   \
    ::clustor::ThrowLastError(env);            \
    return __VA_ARGS__;                        \
  }

#undef NAPI_THROW_IF_FAILED_VOID
#define NAPI_THROW_IF_FAILED_VOID(env, status) NAPI_THROW_IF_FAILED(env, status, )

#include <napi-inl.h>
