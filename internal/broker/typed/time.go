package typed

import (
	"math"
	"time"

	"github.com/warrenmq/warren/broker/wire10"
)

// earliestTime is in March 1973 when read as milliseconds since 1970, and in the year 5138 when read as seconds.
const earliestTime = 100_000_000_000

// Time reads a point in time and returns it in milliseconds since 1970. It accepts a timestamp, a number of milliseconds, and RFC 3339 text.
// Clients use 0 for "no time", so Time returns 0 for that and for any earlier time. It returns ErrTimeUnit for other times before March 1973.
func Time(v any) (ms int64, err error) {
	switch v := v.(type) {
	case time.Time:
		ms = unixMilli(v)
	case wire10.Timestamp:
		ms = int64(v)
	default:
		ms, err = Milliseconds(v)
	}
	if err == ErrNotNumber {
		ms, err = parseTime(v)
	}
	switch {
	case err != nil:
		return 0, err
	case ms > 0 && ms < earliestTime:
		return 0, ErrTimeUnit
	}
	return max(ms, 0), nil
}

func parseTime(v any) (int64, error) {
	text, _ := Name(v) // any other type yields "", which is refused below
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return 0, ErrNotTime
	}
	return unixMilli(t), nil
}

// unixMilli is like t.UnixMilli, but does not overflow. An AMQP 0-9-1 timestamp can be any 64-bit number of seconds.
func unixMilli(t time.Time) int64 {
	switch seconds := t.Unix(); {
	case seconds < 0:
		return 0
	case seconds >= math.MaxInt64/1000:
		return math.MaxInt64
	}
	return t.UnixMilli()
}
