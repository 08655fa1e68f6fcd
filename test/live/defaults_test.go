package live

import (
	"testing"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/shipped"
)

func TestNodesHaveTheServersDefaults(t *testing.T) {
	const slow = "a slow machine must not fail a test"
	shipped.Check(t, withDefaults(node.Config{Auth: node.Auth{TrackSources: true}}), shipped.Deviations{
		"Auth.TrackSources": "this test sets it, which must keep the other defaults of Auth",
		"Metrics":           "the default port is fixed, and tests run in parallel",
		"World.Segments":    "segments are preallocated, so small ones save disk space",
		"StopTimeout":       slow, "StallTimeout": slow, "HandshakeTimeout": slow, "TLSTimeout": slow, "PublishTimeout": slow,
	})
}
