package logs

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Schedule is a rotation schedule in the syntax of RabbitMQ's log.file.rotation.date. Examples are $D0 (daily at midnight), $D16 (daily at
// 16:00), $W0D23 (Sundays at 23:00), $M1D0 (the first of each month) and $H30 (hourly at minute 30). The zero value means no rotation.
type Schedule struct {
	set                        bool
	month, week, hour, minutes int // -1 matches any value
}

// ParseSchedule parses a schedule. An empty string means never.
func ParseSchedule(text string) (Schedule, error) {
	if text == "" {
		return Schedule{}, nil
	}
	s := Schedule{set: true, month: -1, week: -1, hour: -1}
	rest, ok := strings.CutPrefix(text, "$")
	for _, part := range []struct {
		letter      string
		to          *int
		least, most int
	}{{"M", &s.month, 1, 31}, {"W", &s.week, 0, 6}, {"D", &s.hour, 0, 23}, {"H", &s.minutes, 0, 59}} {
		digits, found := strings.CutPrefix(rest, part.letter)
		if !found {
			continue
		}
		end := len(digits) - len(strings.TrimLeft(digits, "0123456789"))
		n, err := strconv.Atoi(digits[:end])
		if err != nil || n < part.least || n > part.most {
			return Schedule{}, fmt.Errorf("invalid rotation schedule %q: %s must be followed by a number from %d to %d", text, part.letter, part.least, part.most)
		}
		*part.to, rest = n, digits[end:]
	}
	if !ok || rest != "" || text == "$" {
		return Schedule{}, fmt.Errorf("invalid rotation schedule %q; use a value such as $D0 (every midnight)", text)
	}
	if s.hour < 0 && (s.month >= 0 || s.week >= 0) {
		s.hour = 0
	}
	return s, nil
}

// After returns the first scheduled time after t, or the zero time if there is none.
func (s Schedule) After(t time.Time) time.Time {
	if !s.set {
		return time.Time{}
	}
	next := time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), s.minutes, 0, 0, t.Location())
	for range 24 * 366 * 3 { // search 3 years, enough for the rarest schedule: the 31st of a month on a given weekday
		if next.After(t) && s.on(next) {
			return next
		}
		next = next.Add(time.Hour)
	}
	return time.Time{}
}

func (s Schedule) on(t time.Time) bool {
	return (s.hour < 0 || t.Hour() == s.hour) && (s.week < 0 || int(t.Weekday()) == s.week) && (s.month < 0 || t.Day() == s.month)
}
