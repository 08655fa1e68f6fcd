package live

import (
	"reflect"

	"github.com/warrenmq/warren/cmd/config"
	"github.com/warrenmq/warren/cmd/node"
)

// segmentBytes keeps the log's preallocated files small.
const segmentBytes = 4 << 20

// withDefaults fills the zero fields of cfg with the server's defaults, apart from the deviations that defaults_test.go names.
func withDefaults(cfg node.Config) node.Config {
	d := config.Defaults()
	d.StopTimeout, d.StallTimeout, d.HandshakeTimeout, d.TLSTimeout, d.PublishTimeout = Patience, Patience, Patience, Patience, Patience
	d.Metrics, d.World.Segments = "", segmentBytes
	fill(reflect.ValueOf(&cfg).Elem(), reflect.ValueOf(d))
	return cfg
}

// fill descends only into the structs of package node. Any other struct is one value, such as a limit or a protocol's complete settings.
func fill(v, defaults reflect.Value) {
	switch {
	case !v.CanSet():
	case v.IsZero():
		v.Set(defaults)
	case v.Kind() == reflect.Struct && v.Type().PkgPath() == reflect.TypeFor[node.Config]().PkgPath():
		for i := range v.NumField() {
			fill(v.Field(i), defaults.Field(i))
		}
	}
}
