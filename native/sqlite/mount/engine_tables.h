// The authorizer of mounted connections: they can read the engine's tables, and not change them.
#pragma once

namespace clustor {

// See sqlite3_set_authorizer. It needs no `data`.
int ProtectEngineTables(void* data, int action, const char* first, const char* second,
                        const char* schema, const char* trigger);

}  // namespace clustor
