// What SQLite looks for in an extension. The file is in `fast_list` of native/clustor.gypi, because
// the other files are linked from an archive, whose symbols are not exported.
#include "sqlite/library.h"

#if defined(_WIN32)
#define CLUSTOR_EXPORT __declspec(dllexport)
#else
#define CLUSTOR_EXPORT __attribute__((visibility("default")))
#endif

extern "C" CLUSTOR_EXPORT int sqlite3_extension_init(sqlite3* loader, char**,
                                                     clustor::SqliteApi api) {
  return clustor::LoadIntoSqlite(api, loader);
}
