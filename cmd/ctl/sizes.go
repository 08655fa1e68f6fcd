package ctl

import (
	"math"
	"strconv"
	"strings"
)

// watermark parses the arguments of set_vm_memory_high_watermark and returns the threshold as a byte count or a fraction.
func watermark(args []string) (string, error) {
	if args[0] == "absolute" {
		if len(args) < 2 {
			return "", misuse("not enough arguments.")
		}
		n, ok := size(args[1])
		if !ok || n <= 1 {
			return "", badArgument("Bad argument: The threshold should be an integer, with a unit of k, kiB, kB, M, MiB, MB, G, GiB or GB if any.")
		}
		return strconv.FormatInt(n, 10), nil
	}
	f, err := strconv.ParseFloat(args[0], 64)
	switch {
	case len(args) > 1:
		return "", misuse("too many arguments.")
	case err != nil:
		return "", badArgument("Bad argument.")
	case f < 0 || f > 1:
		return "", badArgument("Bad argument: The threshold should be a fraction between 0.0 and 1.0")
	}
	return args[0], nil
}

// diskFreeLimit reads the arguments of set_disk_free_limit.
func diskFreeLimit(args []string) (string, error) {
	if args[0] == "mem_relative" {
		if len(args) < 2 {
			return "", misuse("not enough arguments.")
		}
		f, err := strconv.ParseFloat(args[1], 64)
		if err != nil || f < 0 {
			return "", badArgument("Bad argument.")
		}
		text := strconv.FormatFloat(f, 'f', -1, 64)
		if !strings.Contains(text, ".") {
			text += ".0" // without a decimal point, the node would read the ratio as a byte count
		}
		return text, nil
	}
	n, ok := size(args[0])
	switch {
	case len(args) > 1:
		return "", misuse("too many arguments.")
	case !ok:
		return "", badArgument("Bad argument.")
	}
	return strconv.FormatInt(n, 10), nil
}

// size parses a size in rabbitmqctl's units. Single-letter units are powers of two here, but not in configuration files.
func size(s string) (int64, bool) {
	digits := strings.TrimRightFunc(s, func(r rune) bool { return r < '0' || r > '9' })
	n, err := strconv.ParseInt(digits, 10, 64)
	unit, ok := map[string]int64{
		"": 1, "k": 1 << 10, "kiB": 1 << 10, "M": 1 << 20, "MiB": 1 << 20, "G": 1 << 30, "GiB": 1 << 30,
		"kB": 1e3, "MB": 1e6, "GB": 1e9,
	}[s[len(digits):]]
	return n * unit, err == nil && ok && n >= 0 && n <= math.MaxInt64/unit
}
