#include "sqlite/mount/engine_tables.h"

#include <string_view>

#include "sqlite/library.h"

namespace clustor {
namespace {

// For an object that exists, SQLite passes the stored names, whatever case the SQL has.
bool IsEngineTable(const char* schema, const char* table) {
  // VACUUM copies them into another schema.
  if (schema == nullptr || table == nullptr || std::string_view(schema) != "main") return false;
  const std::string_view name(table);
  return name.starts_with("_clustor") || name == "sqlite_dbpage";
}

}  // namespace

int ProtectEngineTables(void*, int action, const char* first, const char* second,
                        const char* schema, const char*) {
  switch (action) {
    // Tools do these to every table and index that they find.
    case SQLITE_ANALYZE:
    case SQLITE_DROP_TABLE:
      return IsEngineTable(schema, first) ? SQLITE_IGNORE : SQLITE_OK;
    case SQLITE_DROP_INDEX:
      return IsEngineTable(schema, second) ? SQLITE_IGNORE : SQLITE_OK;
    case SQLITE_INSERT:
    case SQLITE_UPDATE:
    case SQLITE_DELETE:
      return IsEngineTable(schema, first) ? SQLITE_DENY : SQLITE_OK;
    case SQLITE_CREATE_INDEX:
    case SQLITE_CREATE_TRIGGER:
      return IsEngineTable(schema, second) ? SQLITE_DENY : SQLITE_OK;
    case SQLITE_ALTER_TABLE:
      return IsEngineTable(first, second) ? SQLITE_DENY : SQLITE_OK;
    default:
      return SQLITE_OK;
  }
}

}  // namespace clustor
