# The release build of the addon. CMakeLists.txt builds the same sources with warnings as errors, sanitizers and tests.
# scripts/build-native.cjs groups the files of native/sources.txt and native/binding into translation units.
#
# Several targets, because gyp has no flags for single files: the files that every append, every put or every byte of a recovery goes
# through are compiled for speed, the rest for size (docs/reference/packaging.md, "Size").
{
  'variables': {
    'fast_list': [
      'native/base/crc32c.cc',
      'native/base/crc_fold.cc',
      'native/base/crc_lanes.cc',
      'native/binding/addon.cc',
      'native/binding/completion_queue.cc',
      'native/binding/log_object.cc',
      'native/binding/loop_waker.cc',
      'native/binding/row_table_object.cc',
      'native/crypto/aead.cc',
      'native/crypto/block_iv.cc',
      'native/pages/layer_stack.cc',
      'native/pages/page_diff.cc',
      'native/pages/page_image.cc',
      'native/pages/page_view.cc',
      'native/pages/scratch_file.cc',
      'native/rows/key_list.cc',
      'native/rows/key_text.cc',
      'native/rows/plain_commands.cc',
      'native/rows/row_arena.cc',
      'native/rows/row_tree.cc',
      'native/sqlite/entry_point.cc',
      'native/wal/format/block_chunks.cc',
      'native/wal/format/frame.cc',
      'native/wal/format/merkle.cc',
      'native/wal/format/segment_cipher.cc',
      'native/wal/format/segment_mac.cc',
      'native/wal/format/stored_frames.cc',
      'native/wal/read/block_reader.cc',
      'native/wal/read/read_output.cc',
      'native/wal/read/reader.cc',
      'native/wal/recover/replay.cc',
      'native/wal/recover/segment_scan.cc',
      'native/wal/store/ledger_codec.cc',
      'native/wal/store/nonce_plan.cc',
      'native/wal/write/block_builder.cc',
      'native/wal/write/block_sealer.cc',
      'native/wal/write/committer.cc',
      'native/wal/write/committer_stats.cc',
      'native/wal/write/committer_trim.cc',
      'native/wal/write/durable_writer.cc',
      'native/wal/write/group_plan.cc',
      'native/wal/write/sync_companion.cc',
      'native/wal/write/write_queue.cc',
    ],
    # Optimising across files drops a quarter of the binary and makes recovery faster. gcc alone: clang needs a linker of its own.
    'link_time_optimisation': '<!(node scripts/build-native.cjs --has-gcc)',
  },
  'target_defaults': {
    'include_dirs': ['.', '<!(node -p "require(\'node-addon-api\').include_dir")'],
    # Frame pointers (Node.js has them, too) serve debuggers and profilers; tables for unwinding would double them.
    'cflags': [
      '-fvisibility=hidden',
      '-ffunction-sections',
      '-fdata-sections',
      '-fno-asynchronous-unwind-tables',
      '-fno-omit-frame-pointer',
    ],
    'cflags_cc!': ['-std=gnu++14', '-std=gnu++17', '-std=gnu++20', '-std=c++17', '-fexceptions', '-frtti'],
    'cflags_cc': ['-std=c++20', '-fno-exceptions', '-fno-rtti', '-fvisibility-inlines-hidden'],
    'conditions': [
      ['OS=="linux" and link_time_optimisation=="yes"', {
        'cflags': ['-flto'],
        # gcc takes a file that a unit includes for a header, in which a member's type should not be private to the file.
        'cflags_cc': ['-Wno-subobject-linkage'],
        # Whole archives need no index, which an ar without gcc's plugin cannot write for these objects.
        'ldflags': ['-flto=auto', '-Wl,--whole-archive'],
        'libraries': ['-Wl,--no-whole-archive'],
      }],
      ['OS=="linux"', {
        'ldflags': ['-Wl,--gc-sections', '-Wl,--exclude-libs,ALL', '-Wl,-z,relro', '-Wl,-z,now'],
      }],
      ['OS=="linux" and target_arch=="arm64"', {
        # There gcc also writes synchronous unwind tables by default, which take 85 KB.
        'cflags': ['-fno-unwind-tables'],
        'ldflags': ['-fno-unwind-tables'],
      }],
      ['OS=="mac"', {
        'xcode_settings': {
          'CLANG_CXX_LANGUAGE_STANDARD': 'c++20',
          'GCC_ENABLE_CPP_EXCEPTIONS': 'NO',
          'GCC_ENABLE_CPP_RTTI': 'NO',
          'GCC_SYMBOLS_PRIVATE_EXTERN': 'YES',
          'DEAD_CODE_STRIPPING': 'YES',
          'MACOSX_DEPLOYMENT_TARGET': '11.0',
        },
      }],
    ],
  },
  'targets': [
    {
      'target_name': 'clustor',
      # First in the link, so that of an inline function of both targets the fast copy stays.
      'sources': ['<!@(node scripts/build-native.cjs --units clustor)'],
      'dependencies': ['clustor_small'],
      'cflags_cc': ['-O3'],
      'xcode_settings': { 'GCC_OPTIMIZATION_LEVEL': '3' },
      'conditions': [['OS!="win"', { 'dependencies': ['clustor_versioned'] }]],
    },
    {
      'target_name': 'clustor_small',
      'type': 'static_library',
      'product_prefix': 'lib',
      'product_extension': 'a',
      'sources': ['<!@(node scripts/build-native.cjs --units clustor_small)'],
      'cflags_cc': ['-Os'],
      'xcode_settings': { 'GCC_OPTIMIZATION_LEVEL': 's' },
      'conditions': [['OS=="win"', { 'product_prefix': '', 'product_extension': 'lib' }]],
    },
  ],
  'conditions': [
    ['OS!="win"', {
      'targets': [
        {
          # The files that ask for old versions of glibc's symbols.
          'target_name': 'clustor_versioned',
          'type': 'static_library',
          'product_prefix': 'lib',
          'product_extension': 'a',
          'sources': ['<!@(node scripts/build-native.cjs --units clustor_versioned)'],
          'cflags_cc': ['-Os', '-fno-lto'],
        },
      ],
    }],
  ],
}
