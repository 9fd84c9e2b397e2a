#include "binding/sqlite_functions.h"

#include <utility>

#include "binding/convert.h"
#include "binding/handles.h"
#include "binding/page_functions.h"
#include "sqlite/library.h"
#include "sqlite/vfs_files.h"

namespace clustor {
namespace {

using Call = const Napi::CallbackInfo&;

Napi::Value TakeLibrary(Call info) {
  // Nobody owns a library.
  const std::shared_ptr<SqliteLibrary> library(std::shared_ptr<void>(), TakeLoadedLibrary());
  return ToHandle(info.Env(), library);
}

Napi::Value Connect(Call info) {
  const auto library = FromHandle<SqliteLibrary>(info[0]);
  const std::shared_ptr<PageStore> store = ToPageStore(info[1]);
  if (!library || (!store && !info[1].IsNull()) || !info[2].IsFunction()) {
    return ThrowUsage(info, "connect takes a library, a page store or null, and a function");
  }
  const ConnectionScope scope(library.get(), store);
  const Napi::Value result = info[2].As<Napi::Function>().Call({});
  if (result.IsEmpty()) return result;
  const auto position = ToPosition(result);
  return ToHandle(info.Env(), position ? scope.Find(*position) : nullptr);
}

Napi::Value ReserveRoomForSeals(Call info) {
  const auto connection = FromHandle<DriverConnection>(info[0]);
  if (!connection || connection->database == nullptr) {
    return ThrowUsage(info, "reserveRoomForSeals takes an open connection");
  }
  ReserveSealBytes(connection->library->api, connection->database);
  return info.Env().Undefined();
}

Napi::Value GetFullDiskCount(Call info) {
  return Napi::Number::New(info.Env(), static_cast<double>(FullDiskCount()));
}

}  // namespace

Napi::Object SqliteFunctions(Napi::Env env) {
  const std::pair<const char*, Napi::Value (*)(Call)> functions[] = {
      {"takeLibrary", TakeLibrary},
      {"connect", Connect},
      {"fullDiskCount", GetFullDiskCount},
      {"reserveRoomForSeals", ReserveRoomForSeals},
  };
  const Napi::Object object = Napi::Object::New(env);
  for (const auto& [name, call] : functions) object.Set(name, Napi::Function::New(env, call, name));
  return object;
}

}  // namespace clustor
