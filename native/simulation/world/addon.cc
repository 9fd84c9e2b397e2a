// The addon of `npm run sim:world`: the object files of the real addon, linked against a simulated
// operating system (system.cc). It exports the functions that touch files.
#include "binding/inspect_functions.h"
#include "binding/log_object.h"
#include "binding/node_addon_api.h"
#include "binding/open_progress.h"
#include "binding/page_functions.h"
#include "binding/repair_functions.h"
#include "binding/sqlite_functions.h"
#include "simulation/world/script_env.h"

namespace clustor {
namespace {

Napi::Object InitializeWorld(Napi::Env env, Napi::Object exports) {
  const Napi::Function log =
      LogObject::Class(env, {LogObject::InstanceMethod<&LogObject::Pump>("pump")});
  // Node deletes it with the environment.
  env.SetInstanceData(new Napi::FunctionReference(Napi::Persistent(log)));
  exports.Set("setSystem", Napi::Function::New<&test::SetScriptSystem>(env));
  exports.Set("setClock", Napi::Function::New<&test::SetScriptClock>(env));
  exports.Set("openLog", Napi::Function::New<&LogObject::Open>(env));
  exports.Set("openProgress", Napi::Function::New<&OpenProgressJs>(env));
  exports.Set("verifyDirectory", Napi::Function::New<&VerifyDirectoryJs>(env));
  exports.Set("proveDirectory", Napi::Function::New<&ProveDirectoryJs>(env));
  exports.Set("dumpDirectory", Napi::Function::New<&DumpDirectoryJs>(env));
  exports.Set("rewriteDirectory", Napi::Function::New<&RewriteDirectoryJs>(env));
  exports.Set("salvageDirectory", Napi::Function::New<&SalvageDirectoryJs>(env));
  exports.Set("pages", PageFunctions(env));
  exports.Set("sqlite", SqliteFunctions(env));
  return exports;
}

}  // namespace
}  // namespace clustor

static Napi::Object Initialize(Napi::Env env, Napi::Object exports) {
  return clustor::InitializeWorld(env, exports);
}

NODE_API_MODULE(clustor_world, Initialize)
