//go:build !linux

package datadir

import "runtime"

func fileSystemOf(string) (fileSystem, error) {
	return fileSystem{"any on " + runtime.GOOS, riskNoAllocate}, nil
}
