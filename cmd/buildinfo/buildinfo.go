// Package buildinfo determines the version of the running binary.
package buildinfo

import "runtime/debug"

// unknown is the version of a build that has neither a linker flag nor version control information.
const unknown = "dev"

// Version returns its argument, the version set at link time. If no version was set, it falls back to the module version
// recorded by `go install` or by a build in a Git checkout.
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
