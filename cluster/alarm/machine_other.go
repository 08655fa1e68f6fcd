//go:build !linux && !darwin

package alarm

import "errors"

func physicalMemory() (uint64, error) { return 0, errors.ErrUnsupported }

func diskUsage(string) (used, free uint64, err error) { return 0, 0, errors.ErrUnsupported }
