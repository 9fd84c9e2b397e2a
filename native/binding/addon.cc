// The addon: what src/native/addon.ts declares as `NativeAddon`.
#include "binding/driver_functions.h"
#include "binding/file_calls.h"
#include "binding/frame_functions.h"
#include "binding/inspect_functions.h"
#include "binding/log_object.h"
#include "binding/mount_functions.h"
#include "binding/node_addon_api.h"
#include "binding/open_progress.h"
#include "binding/page_functions.h"
#include "binding/repair_functions.h"
#include "binding/row_table_object.h"
#include "binding/sql_functions.h"
#include "binding/sqlite_functions.h"
#include "os/library.h"

namespace clustor {
namespace {

// Counted up when a function of the addon changes; the loader compares it with its own.
constexpr int kInterfaceVersion = 21;

// Only glibc has this function, and only glibc keeps much freed memory.
void TrimMemory(const Napi::CallbackInfo&) {
  void* const trim = FindSymbol(OwnProcess(), "malloc_trim");
  if (trim != nullptr) reinterpret_cast<int (*)(size_t)>(trim)(0);
}

Napi::Object Initialize(Napi::Env env, Napi::Object exports) {
  // Node deletes it with the environment.
  env.SetInstanceData(new Napi::FunctionReference(Napi::Persistent(LogObject::Class(env))));
  exports.Set("interfaceVersion", kInterfaceVersion);
  exports.Set("openLog", Napi::Function::New<&LogObject::Open>(env, "openLog"));
  exports.Set("openProgress", Napi::Function::New<&OpenProgressJs>(env, "openProgress"));
  exports.Set("sealFrames", Napi::Function::New<&SealFramesJs>(env, "sealFrames"));
  exports.Set("parseFrames", Napi::Function::New<&ParseFramesJs>(env, "parseFrames"));
  exports.Set("verifyDirectory", Napi::Function::New<&VerifyDirectoryJs>(env, "verifyDirectory"));
  exports.Set("proveDirectory", Napi::Function::New<&ProveDirectoryJs>(env, "proveDirectory"));
  exports.Set("dumpDirectory", Napi::Function::New<&DumpDirectoryJs>(env, "dumpDirectory"));
  exports.Set("rewriteDirectory",
              Napi::Function::New<&RewriteDirectoryJs>(env, "rewriteDirectory"));
  exports.Set("salvageDirectory",
              Napi::Function::New<&SalvageDirectoryJs>(env, "salvageDirectory"));
  exports.Set("callFiles", Napi::Function::New<&CallFilesJs>(env, "callFiles"));
  exports.Set("runRawBench", Napi::Function::New<&RunRawBenchJs>(env, "runRawBench"));
  exports.Set("trimMemory", Napi::Function::New<&TrimMemory>(env, "trimMemory"));
  exports.Set("RowTable", RowTableObject::Class(env));
  exports.Set("sql", SqlFunctions(env));
  exports.Set("pages", PageFunctions(env));
  exports.Set("sqlite", SqliteFunctions(env));
  exports.Set("mounts", MountFunctions(env));
  exports.Set("mountDrivers", DriverFunctions(env));
  return exports;
}

}  // namespace
}  // namespace clustor

static Napi::Object InitializeAddon(Napi::Env env, Napi::Object exports) {
  return clustor::Initialize(env, exports);
}

NODE_API_MODULE(clustor, InitializeAddon)
