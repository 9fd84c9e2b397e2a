// RowTableObject: the `NativeRows` of src/native/rows.ts. Checks arguments, and copies bytes.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "binding/node_addon_api.h"
#include "rows/row_tree.h"

namespace clustor {

class RowTableObject final : public Napi::ObjectWrap<RowTableObject> {
 public:
  static Napi::Function Class(Napi::Env env);

  // An empty table, or a copy of the one that is passed.
  explicit RowTableObject(const Napi::CallbackInfo& info);
  ~RowTableObject() override;

 private:
  Napi::Value RowCount(const Napi::CallbackInfo& info);
  Napi::Value ContentBytes(const Napi::CallbackInfo& info);
  Napi::Value Get(const Napi::CallbackInfo& info);
  Napi::Value Put(const Napi::CallbackInfo& info);
  Napi::Value Remove(const Napi::CallbackInfo& info);
  Napi::Value MarkLeased(const Napi::CallbackInfo& info);
  Napi::Value Rank(const Napi::CallbackInfo& info);
  Napi::Value Page(const Napi::CallbackInfo& info);
  Napi::Value ApplyPlain(const Napi::CallbackInfo& info);
  Napi::Value Tidy(const Napi::CallbackInfo& info);
  Napi::Value Clear(const Napi::CallbackInfo& info);

  // Reads a string into key_; false for any other value.
  bool ReadKey(const Napi::Value& value);
  // Tells the garbage collector what it would gain by collecting this object.
  void ReportMemory(int64_t bytes);

  std::unique_ptr<RowTree> tree_;
  std::string key_;
  int64_t reported_bytes_ = 0;
};

}  // namespace clustor
