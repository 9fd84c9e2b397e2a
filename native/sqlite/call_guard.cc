#include "sqlite/call_guard.h"

#include <string_view>
#include <utility>

#include "sqlite/library.h"

namespace clustor {
namespace {

// Each list has a space before and after every name.
// Their argument names what they describe, or is stored by the transaction.
constexpr std::string_view kPlainPragmas =
    " application_id foreign_key_check foreign_key_list incremental_vacuum index_info index_list"
    " index_xinfo integrity_check optimize quick_check table_info table_list table_xinfo"
    " user_version ";
// Settings of the connection that affect nothing but what its statements do.
constexpr std::string_view kConnectionPragmas =
    " analysis_limit automatic_index case_sensitive_like defer_foreign_keys foreign_keys"
    " ignore_check_constraints legacy_alter_table query_only read_uncommitted recursive_triggers"
    " reverse_unordered_selects secure_delete ";
// These show the node's paths.
constexpr std::string_view kHiddenPragmas =
    " data_store_directory database_list lock_proxy_file temp_store_directory ";
// These show raw pages, and the SQL of other callers.
constexpr std::string_view kHiddenTables = " sqlite_dbpage sqlite_stmt pragma_database_list ";
// The triggers of src/sqlite/guard/clock-guard.ts call these within a caller's statement.
constexpr std::string_view kTriggerFunctions = " _clustor_reads_clock _clustor_unchecked ";

std::string Lowercase(const char* text) {
  std::string lower(text == nullptr ? "" : text);
  for (char& letter : lower) {
    if (letter >= 'A' && letter <= 'Z') letter = static_cast<char>(letter - 'A' + 'a');
  }
  return lower;
}

bool IsListed(std::string_view list, const std::string& name) {
  return name.find(' ') == std::string::npos && list.find(" " + name + " ") != list.npos;
}

bool IsReserved(const std::string& name) { return name.starts_with("_clustor"); }

bool AllowsPragma(CallGuard* guard, const std::string& name, bool has_argument) {
  if (!has_argument) return !IsListed(kHiddenPragmas, name);
  if (IsListed(kPlainPragmas, name)) return true;
  if (guard->mode != CallGuard::Mode::kWrite || !IsListed(kConnectionPragmas, name)) return false;
  guard->has_changed_connection = true;
  return true;
}

// Empty if the action is allowed.
std::string RefusalOf(CallGuard* guard, int action, const char* first, const char* second) {
  const std::string name = Lowercase(first);
  switch (action) {
    case SQLITE_SELECT:
    case SQLITE_RECURSIVE:
    case SQLITE_TRANSACTION:
    case SQLITE_SAVEPOINT:
    case SQLITE_REINDEX:
      return "";
    case SQLITE_ANALYZE:
      guard->has_changed_schema = true;
      return "";
    case SQLITE_ATTACH:
      return "ATTACH";
    case SQLITE_DETACH:
      return "DETACH";
    case SQLITE_PRAGMA:
      return AllowsPragma(guard, name, second != nullptr) ? "" : "PRAGMA " + name;
    case SQLITE_FUNCTION: {
      const std::string function = Lowercase(second);
      if (IsListed(kTriggerFunctions, function)) return "";
      // It returns and accepts addresses in the node's memory.
      return function == "fts3_tokenizer" || IsReserved(function) ? function : "";
    }
    case SQLITE_INSERT:
    case SQLITE_DELETE:
      guard->has_changed_connection |= name == "sqlite_temp_master";
      [[fallthrough]];
    case SQLITE_UPDATE:
      guard->has_changed_schema |= name.starts_with("sqlite_stat");
      [[fallthrough]];
    case SQLITE_READ:
      return IsReserved(name) || IsListed(kHiddenTables, name) ? name : "";
    default: {
      guard->has_changed_schema = true;
      // A change of the schema names its object, and its table or its module.
      const std::string other = Lowercase(second);
      if (IsReserved(other) || IsListed(kHiddenTables, other)) return other;
      return IsReserved(name) ? name : "";
    }
  }
}

// Whether a function or a virtual table is compiling SQL of its own.
bool IsWithinStatement(const DriverConnection& connection) {
  const SqliteApi api = connection.library->api;
  sqlite3_stmt* statement = nullptr;
  while ((statement = api->next_stmt(connection.database, statement)) != nullptr) {
    if (api->stmt_busy(statement) != 0) return true;
  }
  return false;
}

}  // namespace

int Authorize(void* data, int action, const char* first, const char* second, const char*,
              const char*) {
  auto* const connection = static_cast<DriverConnection*>(data);
  CallGuard* const guard = &connection->guard;
  guard->was_asked = true;
  if (guard->mode == CallGuard::Mode::kOff) return SQLITE_OK;
  std::string refusal = RefusalOf(guard, action, first, second);
  if (refusal.empty()) return SQLITE_OK;
  // Extensions use this to find their schema. A caller would need the table, which stays hidden.
  if (refusal == "PRAGMA database_list" && IsWithinStatement(*connection)) return SQLITE_OK;
  guard->refusal = std::move(refusal);
  return SQLITE_DENY;
}

}  // namespace clustor
