// Package buildinfo determines the version of the running binary.
package buildinfo

import "runtime/debug"

// unknown is the fallback version, used if neither a linker flag nor version control supplies a version.
const unknown = "dev"

// Version returns linked, the version set at link time. If none was set, it returns the module version recorded by `go install` or by a
// build in a Git checkout.
func Version(linked string) string {
	info, _ := debug.ReadBuildInfo()
	return version(linked, info)
}

func version(linked string, info *debug.BuildInfo) string {
	switch {
	case linked != "" && linked != unknown:
		return linked
	case info != nil && info.Main.Version != "" && info.Main.Version != "(devel)":
		return info.Main.Version
	}
	return unknown
}
