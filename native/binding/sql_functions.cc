#include "binding/sql_functions.h"

#include <memory>
#include <span>
#include <utility>

#include "binding/convert.h"
#include "sql/sql_thread.h"
#include "sql/watchdog.h"

namespace clustor {
namespace {

using Connection = std::shared_ptr<sql::DriverConnection>;

// No driver shows its handle. So while `marking` is set, each new connection of this thread gets a
// SQL function, whose call names that connection in `identified`.
thread_local bool marking = false;
thread_local const void* marked_api = nullptr;
thread_local const Connection* identified = nullptr;

void Identify(sql::Context* context, int, sql::Value**) {
  identified = static_cast<const Connection*>(sql::Api(marked_api).UserData(context));
}

void Forget(void* data) {
  const std::unique_ptr<Connection> connection(static_cast<Connection*>(data));
  if (identified == connection.get()) identified = nullptr;
  sql::Watchdog::Instance().Disarm(connection->get());
  (*connection)->db = nullptr;
}

int Mark(sql::Database* db, char**, const void* table) {
  if (!marking) return sql::kOk;
  marked_api = table;
  const sql::Api api(table);
  auto connection = std::make_unique<Connection>(
      std::make_shared<sql::DriverConnection>(sql::DriverConnection{api, db}));
  return api.CreateFunction(db, "_clustor_identify", 0, sql::kUtf8, connection.release(), Identify,
                            Forget);
}

template <typename Type>
Napi::Value Own(Napi::Env env, std::unique_ptr<Type> value) {
  return Napi::External<Type>::New(
      env, value.release(), [](Napi::Env, Type* owned) { std::default_delete<Type>()(owned); });
}

template <typename Type>
Type& First(const Napi::CallbackInfo& info) {
  return *info[0].As<Napi::External<Type>>().Data();
}

std::string Text(const Napi::Value& value) { return value.As<Napi::String>().Utf8Value(); }

void SetMarking(const Napi::CallbackInfo& info) { marking = info[0].ToBoolean(); }

Napi::Value TakeIdentified(const Napi::CallbackInfo& info) {
  if (identified == nullptr) return info.Env().Null();
  return Own(info.Env(), std::make_unique<Connection>(*std::exchange(identified, nullptr)));
}

void Arm(const Napi::CallbackInfo& info) {
  const Connection& connection = First<Connection>(info);
  const uint64_t timeout_ms = ToPosition(info[1]).value_or(0);
  if (connection->db != nullptr)
    sql::Watchdog::Instance().Arm(connection.get(), timeout_ms * 1'000'000);
}

void Disarm(const Napi::CallbackInfo& info) {
  sql::Watchdog::Instance().Disarm(First<Connection>(info).get());
}

Napi::Value Open(const Napi::CallbackInfo& info) {
  const Connection& connection = First<Connection>(info);
  auto thread = std::make_unique<sql::SqlThread>(connection->api);
  return thread->Open(*connection) ? Own(info.Env(), std::move(thread)) : info.Env().Null();
}

// The thread, if it can take a statement.
sql::SqlThread* Idle(const Napi::CallbackInfo& info) {
  sql::SqlThread& thread = First<sql::SqlThread>(info);
  return thread.IsOpen() && !thread.IsRunning() ? &thread : nullptr;
}

Napi::Value FromCell(Napi::Env env, const sql::Cell& cell) {
  switch (cell.type) {
    case sql::kInteger:
      return Napi::BigInt::New(env, cell.integer);
    case sql::kFloat:
      return Napi::Number::New(env, cell.real);
    case sql::kText:
      return Napi::String::New(env, cell.bytes);
    case sql::kBlob:
      return FromBytes(env, std::as_bytes(std::span(cell.bytes)));
    default:
      return env.Null();
  }
}

Napi::Value FromOutcome(Napi::Env env, const sql::Outcome& outcome) {
  Napi::Array columns = Napi::Array::New(env);
  Napi::Array cells = Napi::Array::New(env);
  uint32_t count = 0;
  for (const std::string& name : outcome.columns) columns.Set(count++, name);
  count = 0;
  for (const sql::Cell& cell : outcome.cells) cells.Set(count++, FromCell(env, cell));
  Napi::Object object = Napi::Object::New(env);
  object.Set("code", outcome.code);
  object.Set("message", outcome.message);
  object.Set("columns", columns);
  object.Set("cells", cells);
  object.Set("isCut", outcome.is_cut);
  return object;
}

Napi::Value Refuse(const Napi::CallbackInfo& info) {
  sql::SqlThread* const thread = Idle(info);
  return Napi::Boolean::New(
      info.Env(), thread != nullptr && thread->Refuse(Text(info[1]), info[2].ToBoolean()));
}

Napi::Value Exec(const Napi::CallbackInfo& info) {
  sql::SqlThread* const thread = Idle(info);
  if (thread == nullptr) return info.Env().Null();
  return FromOutcome(info.Env(), thread->Run(Text(info[1]), 0));
}

Napi::Value Start(const Napi::CallbackInfo& info) {
  sql::SqlThread* const thread = Idle(info);
  const uint64_t bytes_max = ToPosition(info[2]).value_or(0);
  return Napi::Boolean::New(info.Env(),
                            thread != nullptr && thread->Start(Text(info[1]), bytes_max));
}

Napi::Value Poll(const Napi::CallbackInfo& info) {
  sql::SqlThread* const thread = Idle(info);
  return thread == nullptr ? info.Env().Null() : FromOutcome(info.Env(), thread->Take());
}

void Close(const Napi::CallbackInfo& info) { First<sql::SqlThread>(info).Close(); }

}  // namespace

int InitializeSqlExtension(const void* table) {
  const int code = sql::Api(table).AutoExtension(Mark);
  return code == sql::kOk ? sql::kOkLoadPermanently : code;
}

Napi::Object SqlFunctions(Napi::Env env) {
  Napi::Object functions = Napi::Object::New(env);
  functions.Set("setMarking", Napi::Function::New<&SetMarking>(env));
  functions.Set("takeIdentified", Napi::Function::New<&TakeIdentified>(env));
  functions.Set("arm", Napi::Function::New<&Arm>(env));
  functions.Set("disarm", Napi::Function::New<&Disarm>(env));
  functions.Set("open", Napi::Function::New<&Open>(env));
  functions.Set("refuse", Napi::Function::New<&Refuse>(env));
  functions.Set("exec", Napi::Function::New<&Exec>(env));
  functions.Set("start", Napi::Function::New<&Start>(env));
  functions.Set("poll", Napi::Function::New<&Poll>(env));
  functions.Set("close", Napi::Function::New<&Close>(env));
  return functions;
}

}  // namespace clustor
