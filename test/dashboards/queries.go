package dashboards

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"
)

// Query is a PromQL expression and its location.
type Query struct{ Where, Expr string }

// Listed reads a file with one PromQL expression per line.
func Listed(file string) (list []Query, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
			list = append(list, Query{file, line})
		}
	}
	return list, nil
}

// Dashboard reads the queries of a Grafana dashboard's panels.
func Dashboard(file string) (list []Query, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var d struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(text, &d); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	for _, p := range d.Panels {
		for _, t := range p.Targets {
			list = append(list, Query{p.Title, t.Expr})
		}
	}
	return list, nil
}

// Alert is a Prometheus alerting rule.
type Alert struct {
	Name        string `yaml:"alert"`
	Expr        string
	Annotations map[string]string
}

// Alerts reads the alerting rules from a Prometheus rules file.
func Alerts(file string) (list []Alert, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var f struct {
		Groups []struct{ Rules []Alert }
	}
	if err := yaml.Unmarshal(text, &f); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	for _, g := range f.Groups {
		list = append(list, g.Rules...)
	}
	return list, nil
}

// Rules returns the PromQL expression of each alert in a Prometheus rules file.
func Rules(file string) (list []Query, err error) {
	alerts, err := Alerts(file)
	for _, a := range alerts {
		list = append(list, Query{a.Name, a.Expr})
	}
	return list, err
}

// variables replaces Grafana variables with sample values.
var variables = strings.NewReplacer("$__rate_interval", "1m", "$__range", "1h", "$instance", ".*")

// Selectors returns the vector selectors in the query.
func (q Query) Selectors() (list []*parser.VectorSelector, err error) {
	expr, err := parser.NewParser(parser.Options{}).ParseExpr(variables.Replace(q.Expr))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", q.Where, err)
	}
	parser.Inspect(expr, func(n parser.Node, _ []parser.Node) error {
		if s, ok := n.(*parser.VectorSelector); ok {
			list = append(list, s)
		}
		return nil
	})
	return list, nil
}

// Matches reports whether a selector matches a series.
func Matches(s *parser.VectorSelector, series labels.Labels) bool {
	for _, m := range s.LabelMatchers {
		if !m.Matches(series.Get(m.Name)) {
			return false
		}
	}
	return true
}
