file(GLOB CLUSTOR_TESTS CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*_test.cc)
# One counts memory, of which sanitizers take a lot; one mounts a tmpfs; one needs a linker
# that can wrap malloc, which zig's cannot.
if(CLUSTOR_SANITIZE OR NOT CMAKE_SYSTEM_NAME STREQUAL "Linux")
  list(FILTER CLUSTOR_TESTS EXCLUDE REGEX "/recovery_memory_test")
endif()
if(NOT CMAKE_SYSTEM_NAME STREQUAL "Linux")
  list(FILTER CLUSTOR_TESTS EXCLUDE REGEX "/small_disk_test")
endif()
if(NOT CMAKE_SYSTEM_NAME STREQUAL "Linux" OR CMAKE_CXX_COMPILER MATCHES "zig$")
  list(FILTER CLUSTOR_TESTS EXCLUDE REGEX "/memory_shortage_test")
endif()
add_library(clustor_test_support STATIC check.cc crash_model.cc fault_env.cc
  log_fixture.cc paged_bytes.cc)
target_include_directories(clustor_test_support PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(clustor_test_support PUBLIC clustor_core)
target_precompile_headers(clustor_test_support PRIVATE check.h log_fixture.h)

# Apart: programs that are no tests have a main of their own.
add_library(clustor_test_main STATIC run_tests.cc)
target_link_libraries(clustor_test_main PUBLIC clustor_test_support)
# A test runs once for every time that it is built, and what it tests is optimised.
target_compile_options(clustor_test_main PUBLIC -O0)
target_precompile_headers(clustor_test_main PRIVATE check.h log_fixture.h)

foreach(source ${CLUSTOR_TESTS})
  get_filename_component(name ${source} NAME_WE)
  add_executable(${name} ${source})
  target_link_libraries(${name} PRIVATE clustor_test_main)
  target_precompile_headers(${name} REUSE_FROM clustor_test_main)
  add_test(NAME ${name} COMMAND ${name})
endforeach()

if(TARGET memory_shortage_test)
  target_link_options(memory_shortage_test PRIVATE
    -Wl,--wrap=malloc,--wrap=realloc,--wrap=aligned_alloc)
endif()

# Those that start threads: elsewhere ThreadSanitizer has nothing to find, and takes twenty times as long.
add_test(NAME rewrite_threads_test COMMAND rewrite_test Rewrite.KeepsTheLog)
add_test(NAME page_threads_test COMMAND page_store_test PageThreads.)
add_test(NAME page_log_threads_test COMMAND page_log_test PageLogThreads.)
add_test(NAME page_patch_threads_test COMMAND page_patch_test PagePatchThreads.)
add_test(NAME read_threads_test COMMAND read_test ReadThreads.)
add_test(NAME single_read_threads_test COMMAND single_read_test SingleReadThreads.)
add_test(NAME mount_threads_test COMMAND mount_test MountThreads.)
set_tests_properties(copy_while_open_test inspect_test mount_threads_test page_log_threads_test
  page_patch_threads_test page_threads_test parallel_scan_test posix_test read_threads_test recycle_test
  rewrite_threads_test single_read_threads_test PROPERTIES LABELS threads)
add_custom_target(threaded_tests DEPENDS copy_while_open_test inspect_test mount_test page_log_test
  page_patch_test page_store_test parallel_scan_test posix_test read_test recycle_test rewrite_test
  single_read_test)

# The campaign of crash images (docs/explanation/testing.md): a program of its own, and a share of it as a test.
add_library(clustor_crash_images STATIC crash_images.cc crash_images_disk.cc crash_images_flip.cc
  crash_images_history.cc crash_images_judge.cc crash_images_workload.cc)
target_link_libraries(clustor_crash_images PUBLIC clustor_test_support)
target_precompile_headers(clustor_crash_images REUSE_FROM clustor_test_support)
add_executable(crash_images crash_images_main.cc)
target_link_libraries(crash_images PRIVATE clustor_crash_images)
foreach(name crash_images_test fault_matrix_test copy_while_open_test)
  target_link_libraries(${name} PRIVATE clustor_crash_images)
endforeach()
# For tests of a disk that hangs: LD_PRELOAD=<this> CLUSTOR_HANG_SYNC=<file>.
if(CMAKE_SYSTEM_NAME STREQUAL "Linux")
  add_library(hang_sync_preload MODULE hang_sync_preload.cc)
  # For `clustor bench sql --load uncached`; built only by name.
  add_library(slow_reads_preload MODULE EXCLUDE_FROM_ALL slow_reads_preload.cc)
  target_link_libraries(slow_reads_preload PRIVATE ${CMAKE_DL_LIBS})
endif()

# The tamper matrix (docs/reference/tamper.md), likewise.
add_library(clustor_tamper STATIC tamper.cc tamper_layout.cc tamper_open_log.cc tamper_world.cc)
target_link_libraries(clustor_tamper PUBLIC clustor_crash_images)
target_precompile_headers(clustor_tamper REUSE_FROM clustor_test_support)
add_executable(tamper tamper_main.cc)
target_link_libraries(tamper PRIVATE clustor_tamper)
target_link_libraries(tamper_test PRIVATE clustor_tamper)
target_compile_definitions(tamper_test PRIVATE
  CLUSTOR_TAMPER_MATRIX="${CMAKE_CURRENT_SOURCE_DIR}/tamper_matrix.md")
