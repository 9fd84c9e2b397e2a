#include "binding/sqlite_functions.h"

#include <utility>

#include "binding/convert.h"
#include "binding/handles.h"
#include "binding/page_functions.h"
#include "sqlite/activity.h"
#include "sqlite/library.h"
#include "sqlite/page_vfs.h"
#include "sqlite/result_limit.h"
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

template <Napi::Value (*method)(Call, DriverConnection*)>
Napi::Value OfConnection(Call info) {
  const auto connection = FromHandle<DriverConnection>(info[0]);
  const bool is_open = connection != nullptr && connection->database != nullptr;
  return is_open ? method(info, connection.get()) : ThrowUsage(info, "the connection is closed");
}

Napi::Value ReserveRoomForSeals(Call info, DriverConnection* connection) {
  ReserveSealBytes(connection->library->api, connection->database);
  return info.Env().Undefined();
}

Napi::Value MarkAhead(Call info, DriverConnection* connection) {
  connection->is_ahead = ReadAhead(connection->library->api, connection->database);
  return Napi::Boolean::New(info.Env(), connection->is_ahead);
}

Napi::Value MarkRehearsal(Call info, DriverConnection* connection) {
  sqlite3_file* const file = PagedFileOf(connection->library->api, connection->database);
  const bool is_marked = file != nullptr && SetViewKind(file, PageStore::View::Kind::kRehearsal);
  return Napi::Boolean::New(info.Env(), is_marked);
}

Napi::Value TakeConnectionFetchCount(Call info, DriverConnection* connection) {
  sqlite3_file* const file = PagedFileOf(connection->library->api, connection->database);
  return Napi::Number::New(info.Env(), file == nullptr ? 0 : TakeFetchCount(file));
}

Napi::Value IsGuarded(Call info, DriverConnection* connection) {
  const SqliteApi api = connection->library->api;
  sqlite3_stmt* statement = nullptr;
  connection->guard.was_asked = false;
  api->prepare_v2(connection->database, "SELECT 1", -1, &statement, nullptr);
  api->finalize(statement);
  return Napi::Boolean::New(info.Env(), connection->guard.was_asked);
}

Napi::Value SetGuard(Call info, DriverConnection* connection) {
  const std::optional<uint64_t> mode = ToPosition(info[1]);
  const auto now_ms = static_cast<int64_t>(ToPosition(info[2]).value_or(0));
  if (!mode || *mode > static_cast<uint64_t>(CallGuard::Mode::kWrite)) {
    return ThrowUsage(info, "setGuard takes a mode and a time");
  }
  if (IsCallAborted(info.Env())) return info.Env().Undefined();
  connection->guard.mode = static_cast<CallGuard::Mode>(*mode);
  if (now_ms != 0) connection->now_ms = now_ms;
  SetSqlClock(now_ms);
  return Napi::Boolean::New(info.Env(), connection->guard.has_changed_connection);
}

Napi::Value TakeRefusal(Call info, DriverConnection* connection) {
  return Napi::String::New(info.Env(), std::exchange(connection->guard.refusal, ""));
}

Napi::Value TakeSchemaChange(Call info, DriverConnection* connection) {
  CallGuard& guard = connection->guard;
  guard.refusal.clear();
  return Napi::Boolean::New(info.Env(), std::exchange(guard.has_changed_schema, false));
}

Napi::Value TakeConnectionActivity(Call info, DriverConnection* connection) {
  return Napi::Number::New(info.Env(), TakeActivity(connection));
}

Napi::Value WatchConnectionWrites(Call info, DriverConnection* connection) {
  WatchWriteAttempts(connection);
  return info.Env().Undefined();
}

Napi::Value BeginConnectionResultLimit(Call info, DriverConnection* connection) {
  const std::optional<uint64_t> bytes_max = ToPosition(info[2]);
  if (!info[1].IsString() || !bytes_max) {
    return ThrowUsage(info, "beginResultLimit takes a statement and a number of bytes");
  }
  std::string sql = info[1].As<Napi::String>().Utf8Value();
  if (IsCallAborted(info.Env())) return info.Env().Undefined();
  BeginResultLimit(connection, std::move(sql), *bytes_max);
  return info.Env().Undefined();
}

Napi::Value EndConnectionResultLimit(Call info, DriverConnection* connection) {
  return Napi::Boolean::New(info.Env(), EndResultLimit(connection));
}

Napi::Value RevokeConnection(Call info) {
  const auto connection = FromHandle<DriverConnection>(info[0]);
  if (connection != nullptr && connection->database != nullptr) RevokeAccess(connection.get());
  return info.Env().Undefined();
}

Napi::Value IsInTransaction(Call info, DriverConnection* connection) {
  const SqliteApi api = connection->library->api;
  return Napi::Boolean::New(info.Env(), api->get_autocommit(connection->database) == 0);
}

Napi::Value TotalChanges(Call info, DriverConnection* connection) {
  const SqliteApi api = connection->library->api;
  return Napi::Number::New(info.Env(), api->total_changes(connection->database));
}

Napi::Value SetLastRowId(Call info, DriverConnection* connection) {
  int64_t id = 0;
  bool is_exact = false;
  if (napi_get_value_bigint_int64(info.Env(), info[1], &id, &is_exact) != napi_ok) {
    return ThrowUsage(info, "setLastRowId takes a BigInt");
  }
  connection->library->api->set_last_insert_rowid(connection->database, id);
  return info.Env().Undefined();
}

Napi::Value CommitRecording(Call info, DriverConnection* connection) {
  const Napi::Env env = info.Env();
  const SqliteApi api = connection->library->api;
  sqlite3_file* const file = PagedFileOf(api, connection->database);
  if (file == nullptr) return ThrowUsage(info, "commitRecording needs a page store");
  WrittenPages pages;
  RecordWrites(file, &pages);
  const int result = api->exec(connection->database, "COMMIT", nullptr, nullptr, nullptr);
  RecordWrites(file, nullptr);
  if (result != SQLITE_OK) return env.Null();
  const Napi::Object by_offset = Napi::Object::New(env);
  for (const auto& [offset, bytes] : pages) {
    if (IsCallAborted(env)) return env.Undefined();
    by_offset.Set(std::to_string(offset), FromBytes(env, bytes));
  }
  return by_offset;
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
      {"reserveRoomForSeals", OfConnection<ReserveRoomForSeals>},
      {"readAhead", OfConnection<MarkAhead>},
      {"markRehearsal", OfConnection<MarkRehearsal>},
      {"takeFetchCount", OfConnection<TakeConnectionFetchCount>},
      {"isGuarded", OfConnection<IsGuarded>},
      {"setGuard", OfConnection<SetGuard>},
      {"takeRefusal", OfConnection<TakeRefusal>},
      {"takeSchemaChange", OfConnection<TakeSchemaChange>},
      {"takeActivity", OfConnection<TakeConnectionActivity>},
      {"watchWriteAttempts", OfConnection<WatchConnectionWrites>},
      {"beginResultLimit", OfConnection<BeginConnectionResultLimit>},
      {"endResultLimit", OfConnection<EndConnectionResultLimit>},
      {"revoke", RevokeConnection},
      {"isInTransaction", OfConnection<IsInTransaction>},
      {"commitRecording", OfConnection<CommitRecording>},
      {"totalChanges", OfConnection<TotalChanges>},
      {"setLastRowId", OfConnection<SetLastRowId>},
  };
  const Napi::Object object = Napi::Object::New(env);
  for (const auto& [name, call] : functions) object.Set(name, Napi::Function::New(env, call, name));
  return object;
}

}  // namespace clustor
