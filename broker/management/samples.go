package management

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/stats"
)

// details is the rate and the samples of a statistic. It is encoded as <name>_details.
type details struct {
	Rate    float64  `json:"rate"`
	Samples []sample `json:"samples,omitempty"` // newest first; omits unknown times
	AvgRate *float64 `json:"avg_rate,omitempty"`
	Avg     *float64 `json:"avg,omitempty"`

	Incomplete bool `json:"incomplete,omitempty"` // see stats.Figures
}

type sample struct {
	Sample    uint64 `json:"sample"`
	Timestamp int64  `json:"timestamp"` // milliseconds since 1970
}

// add adds other's rate and samples to d, and keeps only the samples that both have. It does not update the averages.
func (d *details) add(other *details) {
	d.Rate += other.Rate
	d.Incomplete = d.Incomplete || other.Incomplete
	var sums []sample
	for _, s := range d.Samples {
		i, found := slices.BinarySearchFunc(other.Samples, s.Timestamp, func(o sample, at int64) int { return cmp.Compare(at, o.Timestamp) })
		if found {
			sums = append(sums, sample{s.Sample + other.Samples[i].Sample, s.Timestamp})
		}
	}
	d.Samples = sums
}

// samplesMax is the maximum number of sample intervals per request, as in RabbitMQ.
const samplesMax = 500

// sampled returns a handler that calls serve with the requested ranges of samples.
func sampled(serve func(http.ResponseWriter, *http.Request, api.Params, stats.Ranges) error) api.Handler {
	return func(w http.ResponseWriter, r *http.Request, p api.Params) error {
		sampling, err := ranges(r)
		if err != nil {
			return err
		}
		return serve(w, r, p, sampling)
	}
}

// ranges parses the <family>_age and <family>_incr query parameters, which are in seconds. It ignores non-numeric values.
func ranges(request *http.Request) (r stats.Ranges, err error) {
	q, now := request.URL.Query(), time.Now()
	for family, prefix := range [stats.Families]string{"lengths", "msg_rates", "data_rates", "node_stats"} {
		age, errAge := strconv.ParseInt(q.Get(prefix+"_age"), 10, 64)
		step, errStep := strconv.ParseInt(q.Get(prefix+"_incr"), 10, 64)
		if errAge != nil || errStep != nil {
			continue
		}
		if age <= 0 || step <= 0 || age/step > samplesMax {
			return r, api.BadRequest(fmt.Sprintf("Invalid range parameters: age %d, incr %d", age, step))
		}
		r[family] = stats.Range{Last: now.Unix() / step * step, Step: step, Count: int(age/step) + 1}
	}
	return r, nil
}

// detail returns the <name>_details object (the rate and the samples) of the statistic at the given index in schema s.
func detail(s stats.Schema, f *stats.Figures, r *stats.Ranges, column int) details {
	d := details{Rate: f.Rate(s, column), Incomplete: f.Incomplete}
	if column >= len(f.Samples) {
		return d
	}
	family := s[column].Family
	var mean stats.Mean
	for i, v := range f.Samples[column] {
		if f.Gaps.Has(family, i) || int64(v) < 0 { // a sum that includes an older node's shifted samples can be negative
			continue
		}
		second := r[family].At(i)
		d.Samples = append(d.Samples, sample{v, second * 1000})
		mean.Add(second, v)
	}
	if len(d.Samples) > 0 {
		a := mean.Averages()
		d.Avg, d.AvgRate = &a.Value, &a.Rate
	}
	if !f.Incomplete && column < len(f.Now) {
		d.defaultTo(f.Now[column], r[family])
	}
	return d
}

// defaultTo lists the current value if samples were requested and none is known. Clients of RabbitMQ read the first sample unchecked.
func (d *details) defaultTo(current uint64, requested stats.Range) {
	if requested.Count > 0 && len(d.Samples) == 0 {
		d.Samples = []sample{{current, time.Now().Unix() * 1000}}
	}
}

// statsMap holds a family of statistics. Each statistic has two keys: <name> and <name>_details.
type statsMap map[string]any

func statsOf(s stats.Schema, f *stats.Figures, r *stats.Ranges, family stats.Family) statsMap {
	m := make(statsMap, 2*len(s))
	for c := range s {
		if s[c].Family != family {
			continue
		}
		now := uint64(0)
		if f.Now != nil {
			now = f.Now[c]
		}
		m[s[c].Name] = now
		m[s[c].Name+"_details"] = detail(s, f, r, c)
	}
	return m
}

// lengthsJSON holds message counts and their rates.
type lengthsJSON struct {
	Messages        uint64  `json:"messages"`
	MessagesDetails details `json:"messages_details"`
	Ready           uint64  `json:"messages_ready"`
	ReadyDetails    details `json:"messages_ready_details"`
	Unacked         uint64  `json:"messages_unacknowledged"`
	UnackedDetails  details `json:"messages_unacknowledged_details"`
}

// showLengths returns the total, ready and unacknowledged counts. They must be the first three columns of s, as in stats.LengthSchema.
func showLengths(s stats.Schema, f *stats.Figures, r *stats.Ranges) lengthsJSON {
	l := lengthsJSON{MessagesDetails: detail(s, f, r, 0), ReadyDetails: detail(s, f, r, 1), UnackedDetails: detail(s, f, r, 2)}
	if f.Now != nil {
		l.Messages, l.Ready, l.Unacked = f.Now[0], f.Now[1], f.Now[2]
	}
	return l
}
