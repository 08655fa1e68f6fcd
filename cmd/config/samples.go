package config

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/cmd/conf"
)

// samplesMax limits how many statistics samples the retention settings may keep per object.
const samplesMax = 1000

// ages maps RabbitMQ's names of retention periods to seconds.
var ages = map[string]string{"minute": "60", "hour": "3600", "day": "86400"}

// spans combines lines of the form "<prefix>.<retention period> = <sampling interval>" into one value.
func spans(found []conf.Setting) string {
	list := make([]string, len(found))
	for i, s := range found {
		age := last(s.Key)
		list[i] = cmp.Or(ages[age], age) + ":" + s.Value
	}
	return strings.Join(list, ",")
}

// retention parses a list such as "60:5,3600:60". Each pair is a retention period and a sampling interval, both in seconds.
func retention(to *stats.Retention) *value[stats.Retention] {
	return &value[stats.Retention]{to: to, kind: "list", parse: func(text string) (keep stats.Retention, err error) {
		for _, item := range split(text) {
			age, step, _ := strings.Cut(item, ":")
			a, errAge := strconv.ParseUint(age, 10, 31)
			s, errStep := strconv.ParseUint(step, 10, 31)
			if errAge != nil || errStep != nil || a == 0 || s == 0 {
				return nil, fmt.Errorf("%q is not a valid retention policy; give the retention period and the sampling interval as positive numbers of seconds", item)
			}
			keep = append(keep, stats.Span{Age: int64(a), Step: int64(s)})
		}
		slices.SortFunc(keep, func(a, b stats.Span) int { return cmp.Compare(a.Age, b.Age) })
		if n := keep.Rows(); n > samplesMax {
			return nil, fmt.Errorf("%s would keep %d samples per object, and the maximum is %d; use a longer interval or a shorter period", text, n, samplesMax)
		}
		return keep, nil
	}}
}
