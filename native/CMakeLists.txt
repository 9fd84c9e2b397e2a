# The checked build of the native core: library, unit tests, sanitizers. It needs no Node headers; the
# shipped addon is built from binding.gyp with the same sources (native/sources.txt).
cmake_minimum_required(VERSION 3.20)
# Debug information for stack traces only: more of it is most of what a compiler writes.
set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2 -g1" CACHE STRING "")
project(clustor_native CXX)

set(CLUSTOR_SANITIZE "" CACHE STRING "address,undefined or thread; empty for none")

option(CLUSTOR_FUZZ "Build the libFuzzer programs; needs clang" OFF)

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo)
endif()

find_package(Threads REQUIRED)
# Addons are made of the libraries, too. Not by CMAKE_POSITION_INDEPENDENT_CODE: programs would be compiled otherwise than the
# libraries whose precompiled headers they use.
add_compile_options(-fPIC)

file(STRINGS ${CMAKE_CURRENT_SOURCE_DIR}/sources.txt CLUSTOR_SOURCES REGEX "\\.cc$")
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS sources.txt)
# os/<system>_*.cc is compiled for that system alone; scripts/build-native.cjs has the same rule.
if(APPLE)
  list(FILTER CLUSTOR_SOURCES EXCLUDE REGEX "^os/(linux|windows)_")
elseif(WIN32)
  list(FILTER CLUSTOR_SOURCES EXCLUDE REGEX "^os/(linux|darwin|posix)_")
else()
  list(FILTER CLUSTOR_SOURCES EXCLUDE REGEX "^os/(darwin|windows)_")
endif()
add_library(clustor_core STATIC ${CLUSTOR_SOURCES})
target_include_directories(clustor_core PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_compile_options(clustor_core PUBLIC -Wall -Wextra -Werror -fno-exceptions -fno-rtti
  -fno-strict-aliasing $<$<CXX_COMPILER_ID:Clang>:-Wthread-safety>)
# Options are written as {.field = value}, with defaults for the rest; clang 18 and later warn.
if(CMAKE_CXX_COMPILER_ID MATCHES "Clang")
  target_compile_options(clustor_core PUBLIC -Wno-missing-field-initializers)
endif()
# Bugs that tests switch on to show that they would be found; the shipped addon has none.
target_compile_definitions(clustor_core PUBLIC CLUSTOR_PLANTED_BUGS)
target_link_libraries(clustor_core PUBLIC Threads::Threads ${CMAKE_DL_LIBS})

target_precompile_headers(clustor_core PRIVATE base/precompiled.h)
# It stands in for what those headers declare.
set_source_files_properties(base/compat.cc PROPERTIES SKIP_PRECOMPILE_HEADERS ON)

# The files of a folder are one translation unit, as in scripts/build-native.cjs. base and os have the files that must stay alone.
set_target_properties(clustor_core PROPERTIES UNITY_BUILD ON UNITY_BUILD_MODE GROUP)
target_compile_options(clustor_core PUBLIC $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
foreach(source ${CLUSTOR_SOURCES})
  cmake_path(GET source PARENT_PATH folder)
  cmake_path(GET folder FILENAME group)
  if(NOT group MATCHES "^(base|os)$")
    set_source_files_properties(${source} PROPERTIES UNITY_GROUP ${group})
  endif()
endforeach()

if(CLUSTOR_SANITIZE)
  target_compile_options(clustor_core PUBLIC -fsanitize=${CLUSTOR_SANITIZE}
    -fno-omit-frame-pointer -fno-sanitize-recover=all)
  target_link_options(clustor_core PUBLIC -fsanitize=${CLUSTOR_SANITIZE})
endif()

if(CLUSTOR_FUZZ)
  target_compile_options(clustor_core PUBLIC -fsanitize=fuzzer-no-link)
endif()

enable_testing()
add_subdirectory(test)
add_subdirectory(fuzz)

# The addon itself, to run it under sanitizers (scripts/test-addon.mjs), and the one of simulations, whose log runs on disks
# in memory and without threads. Both only where Node-API's headers are named. What ships comes from binding.gyp.
if(CMAKE_JS_INC)
  file(GLOB CLUSTOR_BINDING CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/binding/*.cc)
  add_library(clustor SHARED EXCLUDE_FROM_ALL ${CLUSTOR_BINDING} ${CMAKE_JS_SRC})
  target_link_libraries(clustor PRIVATE clustor_core)
  set(CLUSTOR_SIMULATION ${CLUSTOR_BINDING})
  list(FILTER CLUSTOR_SIMULATION EXCLUDE REGEX "/(addon|executor)\\.cc$")
  add_library(clustor_simulation SHARED ${CLUSTOR_SIMULATION} ${CMAKE_JS_SRC}
    simulation/addon.cc simulation/executor.cc simulation/pump.cc simulation/simulated_disk.cc)
  target_link_libraries(clustor_simulation PRIVATE clustor_test_support)
  # The simulations spend their time in the core. The binding is mostly templates, which are slow to optimize.
  target_compile_options(clustor_simulation PRIVATE -Og)
  target_precompile_headers(clustor_simulation PRIVATE base/precompiled.h binding/node_addon_api.h)
  foreach(name clustor clustor_simulation)
    set_target_properties(${name} PROPERTIES PREFIX "" SUFFIX ".node")
    target_include_directories(${name} SYSTEM PRIVATE ${CMAKE_JS_INC})
    target_link_libraries(${name} PRIVATE ${CMAKE_JS_LIB})
  endforeach()
endif()
