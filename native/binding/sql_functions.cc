#include "binding/sql_functions.h"

#include <memory>
#include <span>
#include <utility>

#include "binding/convert.h"
#include "binding/handles.h"
#include "sqlite/sql_thread.h"
#include "sqlite/watchdog.h"

namespace clustor {
namespace {

std::string Text(const Napi::Value& value) { return value.As<Napi::String>().Utf8Value(); }

void Arm(const Napi::CallbackInfo& info) {
  const auto connection = FromHandle<DriverConnection>(info[0]);
  const uint64_t timeout_ms = ToPosition(info[1]).value_or(0);
  if (connection != nullptr && connection->database != nullptr) {
    Watchdog::Instance().Arm(connection.get(), timeout_ms * 1'000'000);
  }
}

void Disarm(const Napi::CallbackInfo& info) {
  Watchdog::Instance().Disarm(FromHandle<DriverConnection>(info[0]).get());
}

Napi::Value OpenThread(const Napi::CallbackInfo& info) {
  const auto connection = FromHandle<DriverConnection>(info[0]);
  if (connection == nullptr) return ThrowUsage(info, "open takes a connection");
  const auto thread = std::make_shared<SqlThread>(connection->library->api);
  return thread->Open(*connection) ? ToHandle(info.Env(), thread) : info.Env().Null();
}

// The thread, if it can take a statement. Its handle keeps it alive during the call.
SqlThread* Idle(const Napi::CallbackInfo& info) {
  SqlThread* const thread = FromHandle<SqlThread>(info[0]).get();
  return thread != nullptr && thread->IsOpen() && !thread->IsRunning() ? thread : nullptr;
}

Napi::Value FromCell(Napi::Env env, const SqlCell& cell) {
  switch (cell.type) {
    case SQLITE_INTEGER:
      return Napi::BigInt::New(env, cell.integer);
    case SQLITE_FLOAT:
      return Napi::Number::New(env, cell.real);
    case SQLITE_TEXT:
      return Napi::String::New(env, cell.bytes);
    case SQLITE_BLOB:
      return FromBytes(env, std::as_bytes(std::span(cell.bytes)));
    default:
      return env.Null();
  }
}

Napi::Value FromOutcome(Napi::Env env, const SqlOutcome& outcome) {
  Napi::Array columns = Napi::Array::New(env);
  Napi::Array cells = Napi::Array::New(env);
  uint32_t count = 0;
  for (const std::string& name : outcome.columns) columns.Set(count++, name);
  count = 0;
  for (const SqlCell& cell : outcome.cells) cells.Set(count++, FromCell(env, cell));
  Napi::Object object = Napi::Object::New(env);
  object.Set("code", outcome.code);
  object.Set("message", outcome.message);
  object.Set("columns", columns);
  object.Set("cells", cells);
  object.Set("isCut", outcome.is_cut);
  return object;
}

Napi::Value Refuse(const Napi::CallbackInfo& info) {
  SqlThread* const thread = Idle(info);
  return Napi::Boolean::New(
      info.Env(), thread != nullptr && thread->Refuse(Text(info[1]), info[2].ToBoolean()));
}

Napi::Value Exec(const Napi::CallbackInfo& info) {
  SqlThread* const thread = Idle(info);
  if (thread == nullptr) return info.Env().Null();
  return FromOutcome(info.Env(), thread->Run(Text(info[1]), 0));
}

Napi::Value Start(const Napi::CallbackInfo& info) {
  SqlThread* const thread = Idle(info);
  const uint64_t bytes_max = ToPosition(info[2]).value_or(0);
  return Napi::Boolean::New(info.Env(),
                            thread != nullptr && thread->Start(Text(info[1]), bytes_max));
}

Napi::Value Poll(const Napi::CallbackInfo& info) {
  SqlThread* const thread = Idle(info);
  return thread == nullptr ? info.Env().Null() : FromOutcome(info.Env(), thread->Take());
}

void CloseThread(const Napi::CallbackInfo& info) {
  if (const auto thread = FromHandle<SqlThread>(info[0])) thread->Close();
}

void ReserveRoomInThread(const Napi::CallbackInfo& info) {
  if (SqlThread* const thread = Idle(info)) thread->ReserveRoomForSeals();
}

}  // namespace

Napi::Object SqlFunctions(Napi::Env env) {
  Napi::Object functions = Napi::Object::New(env);
  functions.Set("reserveRoomForSeals", Napi::Function::New<&ReserveRoomInThread>(env));
  functions.Set("arm", Napi::Function::New<&Arm>(env));
  functions.Set("disarm", Napi::Function::New<&Disarm>(env));
  functions.Set("open", Napi::Function::New<&OpenThread>(env));
  functions.Set("refuse", Napi::Function::New<&Refuse>(env));
  functions.Set("exec", Napi::Function::New<&Exec>(env));
  functions.Set("start", Napi::Function::New<&Start>(env));
  functions.Set("poll", Napi::Function::New<&Poll>(env));
  functions.Set("close", Napi::Function::New<&CloseThread>(env));
  return functions;
}

}  // namespace clustor
