#include "binding/driver_functions.h"

#include <string>
#include <utility>

#include "binding/convert.h"
#include "binding/handles.h"
#include "sqlite/mount/driver_call.h"
#include "sqlite/mount/foreign_mount.h"

namespace clustor {
namespace {

using Call = const Napi::CallbackInfo&;

double ToStatementMs(uint64_t ns) { return static_cast<double>(ns) / 1e6; }

Napi::Value FromStatementName(Napi::Env env, const std::shared_ptr<const StatementName>& name) {
  return name == nullptr ? env.Null() : Napi::String::New(env, name->text);
}

Napi::Value NameStatement(Call info) {
  if (!info[0].IsString() || !info[1].IsBoolean()) {
    return ThrowUsage(info, "nameStatement takes a text and a flag");
  }
  return ToHandle(info.Env(), std::make_shared<StatementName>(info[0].As<Napi::String>(),
                                                              info[1].As<Napi::Boolean>()));
}

Napi::Value AddFailedCall(Call info) {
  const auto name = FromHandle<StatementName>(info[0]);
  if (!name || !info[1].IsString() || !info[2].IsString()) {
    return ThrowUsage(info, "addFailedCall takes a name and two texts");
  }
  const StatementError error{info[1].As<Napi::String>(), info[2].As<Napi::String>()};
  DriverCall::Current().timer().AddFailed(*name, error);
  return info.Env().Undefined();
}

Napi::Object FromStatementSums(Napi::Env env, const StatementSums& sums) {
  const Napi::Object object = Napi::Object::New(env);
  object.Set("name", FromStatementName(env, sums.name));
  SetCount(object, "count", sums.count);
  SetCount(object, "errorCount", sums.error_count);
  object.Set("totalMs", ToStatementMs(sums.total_ns));
  object.Set("longestMs", ToStatementMs(sums.longest_ns));
  object.Set("readWaitMs", ToStatementMs(sums.read_wait_ns));
  object.Set("writeWaitMs", ToStatementMs(sums.write_wait_ns));
  object.Set("fault", sums.last_error.fault);
  object.Set("violation", sums.last_error.violation);
  return object;
}

Napi::Value TakeSums(Call info) {
  if (!info[0].IsString()) return ThrowUsage(info, "takeSums takes a path");
  const MountSums sums = StatementLog::Instance().Take(info[0].As<Napi::String>());
  const Napi::Array statements = Napi::Array::New(info.Env());
  uint32_t at = 0;
  for (const StatementSums& each : sums.statements) {
    statements.Set(at++, FromStatementSums(info.Env(), each));
  }
  const Napi::Object object = Napi::Object::New(info.Env());
  object.Set("statements", statements);
  object.Set("waitMs", ToStatementMs(sums.wait_ns));
  return object;
}

Napi::Value GetHolderStatements(Call info) {
  if (!info[0].IsString()) return ThrowUsage(info, "holderStatements takes a path");
  const HolderStatements statements =
      StatementLog::Instance().StatementsOfHolder(info[0].As<Napi::String>());
  const Napi::Object object = Napi::Object::New(info.Env());
  object.Set("statement", FromStatementName(info.Env(), statements.last));
  object.Set("lastWrite", FromStatementName(info.Env(), statements.last_write));
  return object;
}

Napi::Value PathOfConnection(Call info) {
  const auto connection = static_cast<uint32_t>(ToPosition(info[0]).value_or(0));
  const std::optional<std::string> path = StatementLog::Instance().PathOf(connection);
  return path ? Napi::String::New(info.Env(), *path) : info.Env().Null();
}

Napi::Value HasQuotedText(Call info) {
  return Napi::Boolean::New(info.Env(), StatementLog::Instance().has_quoted_text());
}

Napi::Value RefusePath(Call info) {
  if (!info[0].IsString() || !info[1].IsString()) {
    return ThrowUsage(info, "refusePath takes a path and a message");
  }
  AddForeignMount(info[0].As<Napi::String>(), info[1].As<Napi::String>());
  return info.Env().Undefined();
}

}  // namespace

TimedCall ToTimedCall(const Napi::CallbackInfo& info) {
  TimedCall call;
  // Each of these leaves its result as it is if the argument has another type.
  napi_get_value_uint32(info.Env(), info[0], &call.connection);
  void* name = nullptr;
  if (info.Length() > 1) napi_get_value_external(info.Env(), info[1], &name);
  // Not FromHandle, whose check of the type would make a point read slower by a tenth.
  if (name != nullptr) call.name = static_cast<std::shared_ptr<StatementName>*>(name)->get();
  call.is_continued = info.Length() > 2;
  return call;
}

Napi::Object DriverFunctions(Napi::Env env) {
  const std::pair<const char*, Napi::Value (*)(Call)> functions[] = {
      {"nameStatement", NameStatement}, {"addFailedCall", AddFailedCall},
      {"takeSums", TakeSums},           {"holderStatements", GetHolderStatements},
      {"pathOf", PathOfConnection},     {"refusePath", RefusePath},
      {"hasQuotedText", HasQuotedText},
  };
  const Napi::Object object = Napi::Object::New(env);
  for (const auto& [name, call] : functions) object.Set(name, Napi::Function::New(env, call, name));
  return object;
}

}  // namespace clustor
