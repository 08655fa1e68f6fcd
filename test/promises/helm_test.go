//go:build system

package promises

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func TestReleasedHelmValuesExist(t *testing.T) {
	eachRelease(t, func(t *testing.T, released, current build) {
		want := helmValues(t, released)
		want.require(t, "replicas", "image.tag", "resources.limits.memory", "metrics.dashboards.labels.grafana_dashboard")
		check(t, want.lacks(released.since(level.Fifth, "standby.primaryUrls", "networkPolicy.standby")))
		check(t, want.lacks(released.since(level.Sixth, "standby.maxLag", "objectStore.scrubRate")))
		check(t, want.missing(helmValues(t, current)))
	})
}

var (
	yamlToken = regexp.MustCompile(`"[^"]*"|#.*|[{}]|[\w./-]+:(?:\s|$)`)
	valueUse  = regexp.MustCompile(`\.Values\.([\w.]+)`)
)

// helmValues returns the names of all Helm values, from both values.yaml and the templates. The templates also read deprecated names that
// are no longer in values.yaml. The YAML parsing handles block mappings and single-line flow mappings.
func helmValues(t *testing.T, b build) names {
	chart := filepath.Join(b.source, "deploy", "helm", "warren")
	values, err := os.ReadFile(filepath.Join(chart, "values.yaml"))
	check(t, err)
	type key struct {
		path   string
		indent int
	}
	found, blocks := make(names), []key{{indent: -1}}
	for line := range strings.Lines(string(values)) {
		indent := len(line) - len(strings.TrimLeft(line, " "))
		var flow []string // the key path of each flow mapping ({...}) that is still open
		var path string
		for _, token := range yamlToken.FindAllString(line, -1) {
			name, isKey := strings.CutSuffix(strings.TrimSpace(token), ":")
			switch {
			case token == "{":
				flow = append(flow, path)
			case token == "}":
				flow = flow[:len(flow)-1]
			case !isKey || token[0] == '#':
			case len(flow) > 0:
				path = flow[len(flow)-1] + "." + name
				found[path[1:]] = true
			default:
				for blocks[len(blocks)-1].indent >= indent {
					blocks = blocks[:len(blocks)-1]
				}
				path = blocks[len(blocks)-1].path + "." + name
				blocks = append(blocks, key{path, indent})
				found[path[1:]] = true
			}
		}
	}
	templates, err := filepath.Glob(filepath.Join(chart, "templates", "*"))
	check(t, err)
	for _, file := range templates {
		template, err := os.ReadFile(file)
		check(t, err)
		for _, m := range valueUse.FindAllSubmatch(template, -1) {
			found[string(m[1])] = true
		}
	}
	return found
}
