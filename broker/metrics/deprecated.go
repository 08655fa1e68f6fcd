package metrics

import dto "github.com/prometheus/client_model/go"

// deprecatedNames maps each renamed metric to the name it had in earlier releases. See docs/reference/deprecated-names.md.
var deprecatedNames = map[string]string{
	"warren_cluster_level":                      "warren_level",
	"warren_log_compacted_segments_total":       "warren_log_reclaimed_segments_total",
	"warren_log_compaction_written_bytes_total": "warren_log_rewritten_bytes_total",
	"warren_log_corruptions_total":              "warren_log_damages_total",
	"warren_replicas_corrupt":                   "warren_replicas_damaged",
	"warren_unconfirmed_bytes":                  "warren_unanswered_bytes",
}

// addDeprecated adds a copy of each renamed family under its deprecated name.
func (f *Families) addDeprecated() {
	for current, old := range deprecatedNames {
		if family := f.byName[current]; family != nil {
			help := "Deprecated: use " + current + "."
			f.byName[old] = &dto.MetricFamily{Name: &old, Help: &help, Type: family.Type, Metric: family.Metric}
		}
	}
}
