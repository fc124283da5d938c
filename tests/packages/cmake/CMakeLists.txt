# A user's project: builds the appliance in SOURCE against an installed libstorpool.
cmake_minimum_required(VERSION 4.4)
project(appliance CXX)

find_package(storpool 0.1 REQUIRED)
add_executable(appliance ${SOURCE})
target_link_libraries(appliance PRIVATE storpool::appliance)
