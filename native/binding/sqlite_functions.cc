#include "binding/sqlite_functions.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "binding/convert.h"
#include "binding/handles.h"
#include "binding/page_functions.h"
#include "sqlite/library.h"
#include "sqlite/replayer.h"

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

Napi::Value NewReplayer(Call info) {
  const auto connection = FromHandle<DriverConnection>(info[0]);
  if (!connection) return ThrowUsage(info, "newReplayer takes a connection");
  return ToHandle(info.Env(), std::make_shared<Replayer>(connection));
}

Napi::Value Learn(Call info) {
  const auto replayer = FromHandle<Replayer>(info[0]);
  const auto number = ToPosition(info[1]);
  if (!replayer || !number || *number > UINT32_MAX || !info[2].IsString()) {
    return ThrowUsage(info, "learn takes a replayer, a number and SQL");
  }
  replayer->Learn(static_cast<uint32_t>(*number), info[2].As<Napi::String>());
  return info.Env().Undefined();
}

Napi::Value Forget(Call info) {
  if (const auto replayer = FromHandle<Replayer>(info[0])) replayer->Forget();
  return info.Env().Undefined();
}

std::optional<ReplayBatch> ToReplayBatch(Call info) {
  const auto bytes = ToBytes(info[1]);
  const auto ranges = ToUint32s(info[2]);
  const auto indexes = ToDoubles(info[3]);
  const auto count = ToPosition(info[4]);
  const auto replayed = ToUint32s(info[6]);
  if (!bytes || !ranges || !indexes || !count || !replayed) return std::nullopt;
  if (*count > std::min(indexes->size(), ranges->size() / 2)) return std::nullopt;
  if (*count > replayed->size_bytes() / sizeof(ReplayedCall)) return std::nullopt;
  for (size_t at = 0; at < 2 * *count; at += 2) {
    if ((*ranges)[at] > (*ranges)[at + 1] || (*ranges)[at + 1] > bytes->size()) return std::nullopt;
  }
  auto* const calls = reinterpret_cast<ReplayedCall*>(const_cast<uint32_t*>(replayed->data()));
  return ReplayBatch{*bytes, *ranges, indexes->first(*count), {calls, *count}, info[7].ToBoolean()};
}

Napi::Value Replay(Call info) {
  const auto replayer = FromHandle<Replayer>(info[0]);
  const std::optional<ReplayBatch> batch = ToReplayBatch(info);
  const auto cursor = ToDoubles(info[5]);
  const bool has_cursor = cursor && cursor->size_bytes() == sizeof(ReplayCursor) &&
                          cursor->front() >= 0 && cursor->front() <= UINT32_MAX;
  if (!replayer || !batch || !has_cursor) {
    return ThrowUsage(info, "replay takes a replayer, a batch, a cursor and room for results");
  }
  replayer->Run(*batch, reinterpret_cast<ReplayCursor*>(cursor->data()));
  // A SQL function may have left an exception, beside which no value can be made.
  return {};
}

}  // namespace

Napi::Object SqliteFunctions(Napi::Env env) {
  const std::pair<const char*, Napi::Value (*)(Call)> functions[] = {
      {"takeLibrary", TakeLibrary},
      {"connect", Connect},
      {"reserveRoomForSeals", ReserveRoomForSeals},
      {"newReplayer", NewReplayer},
      {"learn", Learn},
      {"forget", Forget},
      {"replay", Replay},
  };
  const Napi::Object object = Napi::Object::New(env);
  for (const auto& [name, call] : functions) object.Set(name, Napi::Function::New(env, call, name));
  return object;
}

}  // namespace clustor
