package alarm

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Limit is either a number of bytes or a fraction of the node's usable memory.
type Limit struct {
	Relative bool
	Fraction float64 // used if Relative is set
	Bytes    uint64  // used if Relative is not set
}

// The default limits, which are the same as RabbitMQ's.
var (
	DefaultWatermark     = Limit{Relative: true, Fraction: 0.6}
	DefaultDiskFreeLimit = Limit{Bytes: 50_000_000}
)

// Of returns the limit in bytes, given the total memory.
func (l Limit) Of(total uint64) uint64 {
	if !l.Relative {
		return l.Bytes
	}
	return uint64(math.Min(l.Fraction*float64(total), math.MaxInt64))
}

// String formats the limit so that ParseWatermark and ParseDiskFreeLimit can parse it.
func (l Limit) String() string {
	if l.Relative {
		s := strconv.FormatFloat(l.Fraction, 'f', -1, 64)
		if !strings.Contains(s, ".") {
			s += ".0"
		}
		return s
	}
	return strconv.FormatUint(l.Bytes, 10)
}

var errLimit = errors.New("invalid limit")

// ParseWatermark parses either a fraction of total memory (0 to 1) or a size with a unit.
func ParseWatermark(s string) (Limit, error) {
	if f, err := strconv.ParseFloat(s, 64); err == nil && f >= 0 && f <= 1 {
		return Limit{Relative: true, Fraction: f}, nil
	}
	if b, err := ParseBytes(s); err == nil {
		return Limit{Bytes: b}, nil
	}
	return Limit{}, fmt.Errorf("%w: %q must be a fraction between 0.0 and 1.0, or a size such as 2GB", errLimit, s)
}

// ParseDiskFreeLimit parses a size, or a multiple of the total memory. A multiple must have a decimal point.
func ParseDiskFreeLimit(s string) (Limit, error) {
	if b, err := ParseBytes(s); err == nil && b > 0 {
		return Limit{Bytes: b}, nil
	} else if err == nil {
		return Limit{Relative: true}, nil // a size of 0 disables the limit, but Limit{Bytes: 0} would select the default, so use the fraction 0
	}
	if f, err := strconv.ParseFloat(s, 64); err == nil && f >= 0 && f <= 1<<20 && strings.Contains(s, ".") {
		return Limit{Relative: true, Fraction: f}, nil
	}
	return Limit{}, fmt.Errorf("%w: %q must be a size such as 50MB, or a multiple of total memory such as 1.0", errLimit, s)
}

// units holds RabbitMQ's size units, in lowercase. Single-letter units are powers of 1000, as in RabbitMQ 3.13+ and Kubernetes.
var units = map[string]uint64{
	"":  1,
	"k": 1e3, "kb": 1e3, "m": 1e6, "mb": 1e6, "g": 1e9, "gb": 1e9, "t": 1e12, "tb": 1e12, "p": 1e15, "pb": 1e15,
	"ki": 1 << 10, "kib": 1 << 10, "mi": 1 << 20, "mib": 1 << 20, "gi": 1 << 30, "gib": 1 << 30,
	"ti": 1 << 40, "tib": 1 << 40, "pi": 1 << 50, "pib": 1 << 50,
}

// ParseBytes parses an integer with an optional RabbitMQ size unit.
func ParseBytes(s string) (uint64, error) {
	digits := strings.TrimRightFunc(s, func(r rune) bool { return r < '0' || r > '9' })
	unit, ok := units[strings.ToLower(s[len(digits):])]
	n, err := strconv.ParseUint(digits, 10, 64)
	if err != nil || !ok || n > math.MaxInt64/unit {
		return 0, fmt.Errorf("%w: %q must be a size such as 50MB", errLimit, s)
	}
	return n * unit, nil
}
