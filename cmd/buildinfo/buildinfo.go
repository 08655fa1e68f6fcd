// Package buildinfo determines the version of the running binary.
package buildinfo

import "runtime/debug"

// unknown is the version of a build that has neither a linker flag nor version control information.
const unknown = "dev"

// Version returns linked, the version that the linker set. Without one it returns the module version
// that the go command recorded, as `go install` and a build in a Git checkout do.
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
