// Package shipped compares the configuration of a harness's nodes with that of `warren server`. Each harness has a test that names its
// deviations, so that no harness can turn off a default without saying why.
package shipped

import (
	"fmt"
	"io/fs"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/config"
	"github.com/warrenmq/warren/cmd/node"
)

// Deviations gives the reason for each setting in which a harness differs from the server. A key is a field of node.Config, such as
// "StopTimeout" or "World.Segments". The name of a struct covers all its fields.
type Deviations map[string]string

// individual lists the fields that say which node this is, where it is reached and where it logs. They need no reason.
var individual = []string{"Name", "DataDir", "Listen", "Management.Listen", "Gossip", "Peer", "Advertise", "Seeds", "Expect", "Logger", "Log", "Origins"}

// Check fails the test if cfg differs from the server's defaults in a setting that is not named, or if a named setting does not differ.
func Check(tb testing.TB, cfg node.Config, named Deviations) {
	tb.Helper()
	for _, problem := range problems(Load(tb, nil, nil), cfg, named) {
		tb.Error(problem)
	}
}

func problems(defaults, cfg node.Config, named Deviations) (found []string) {
	unused := maps.Clone(named)
	var compare func(field string, want, got reflect.Value)
	compare = func(field string, want, got reflect.Value) {
		switch {
		case slices.Contains(individual, field), reflect.DeepEqual(want.Interface(), got.Interface()):
		case named[field] != "":
			delete(unused, field)
		case want.Kind() == reflect.Struct && slices.ContainsFunc(reflect.VisibleFields(want.Type()), reflect.StructField.IsExported):
			for i := range want.NumField() {
				if f := want.Type().Field(i); f.IsExported() {
					compare(strings.TrimPrefix(field+"."+f.Name, "."), want.Field(i), got.Field(i))
				}
			}
		default:
			found = append(found, fmt.Sprintf("%s is %v, but the server's default is %v; use the default, or name the deviation with its reason", field, got, want))
		}
	}
	compare("", reflect.ValueOf(defaults), reflect.ValueOf(cfg))
	for _, field := range slices.Sorted(maps.Keys(unused)) {
		found = append(found, field+" does not deviate, or has no reason; correct the list of deviations")
	}
	return found
}

// Load returns the configuration of `warren server` with the given flags and environment, on a machine without configuration files.
func Load(tb testing.TB, flags, env []string) node.Config {
	tb.Helper()
	settings, set := config.New(), pflag.NewFlagSet("server", pflag.ContinueOnError)
	settings.Flags(set)
	if err := set.Parse(slices.Concat([]string{"--name", "shipped", "--data", tb.TempDir()}, flags)); err != nil {
		tb.Fatal(err)
	}
	variables := make(map[string]string)
	for _, assignment := range env {
		name, value, _ := strings.Cut(assignment, "=")
		variables[name] = value
	}
	err := settings.Load(conf.Sources{
		Read: func(string) ([]byte, error) { return nil, fs.ErrNotExist },
		Glob: func(string) ([]string, error) { return nil, nil },
		Environment: func(name string) (string, bool) {
			value, ok := variables[name]
			return value, ok
		},
	})
	if err != nil {
		tb.Fatal(err)
	}
	return settings.Node
}
