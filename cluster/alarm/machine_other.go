//go:build !linux && !darwin

package alarm

import "errors"

func physicalMemory() (uint64, error) { return 0, errors.ErrUnsupported }
func diskFree(string) (uint64, error) { return 0, errors.ErrUnsupported }
