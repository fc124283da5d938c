# find_package(storpool) defines two targets. Link one of them:
#   storpool::storpool    a client of a cluster
#   storpool::appliance   the same, and a cluster inside the process

function(_storpool_import target library)
  if(TARGET ${target})
    return()
  endif()
  # The real path, because /lib may be a link to /usr/lib.
  get_filename_component(libdir "${CMAKE_CURRENT_LIST_DIR}/../.." REALPATH)
  get_filename_component(prefix "${libdir}" DIRECTORY)
  add_library(${target} SHARED IMPORTED)
  set_target_properties(${target} PROPERTIES
    IMPORTED_LOCATION "${libdir}/${library}"
    IMPORTED_SONAME "${library}"
    INTERFACE_INCLUDE_DIRECTORIES "${prefix}/include")
  if(CMAKE_CXX_COMPILER_LOADED)
    set_target_properties(${target} PROPERTIES INTERFACE_COMPILE_FEATURES cxx_std_20)
  endif()
endfunction()

_storpool_import(storpool::storpool libstorpool.so.0)
_storpool_import(storpool::appliance libstorpool_appliance.so.0)
