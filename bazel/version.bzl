"""The release, in this one place: programs, packages and pkg-config take it from here."""

VERSION = "0.3.0"
