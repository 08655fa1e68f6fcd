package management

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/standby"
)

// changingStandby reports its statuses in turn, and then repeats the last.
type changingStandby struct {
	standby.Operator
	statuses []standby.Status
}

func (c *changingStandby) Status(context.Context) (standby.Status, error) {
	s := c.statuses[0]
	if len(c.statuses) > 1 {
		c.statuses = c.statuses[1:]
	}
	return s, nil
}

func TestABackupOfAStandbySaysWhatItLacks(t *testing.T) {
	point := new(time.Unix(1e9, 0).UTC())
	copying := standby.Status{Role: "standby", State: standby.Copying}
	following := standby.Status{Role: "standby", State: standby.Following, RecoveryPoint: point}
	w, operator := populatedWorld(t), new(changingStandby)
	w.server.cfg.StandbyOperator = operator
	w.server.cfg.Capture = func(context.Context, []*topology.Queue) (Capture, error) { return emptyQueues{}, nil }
	w.rewire()
	for name, c := range map[string]struct {
		statuses []standby.Status
		query    string
		code     int
		warning  string
	}{
		"first copy":                     {[]standby.Status{copying}, "", 409, ""},
		"failing first copy":             {[]standby.Status{{Role: "standby", State: standby.Lagging}}, "?vhost=/", 409, ""},
		"copy ends during the capture":   {[]standby.Status{copying, following}, "", 409, ""},
		"copy begins during the capture": {[]standby.Status{following, copying}, "", 409, ""},
		"allowed":                        {[]standby.Status{copying}, "?allow_incomplete=true", 200, "first copy is incomplete"},
		"stopped":                        {[]standby.Status{{Role: "standby", State: standby.Stopped, RecoveryPoint: point}}, "", 200, "2001-09-09T01:46:40Z"},
		"following":                      {[]standby.Status{following}, "", 200, ""},
		"primary of a first copy":        {[]standby.Status{{Role: "primary", State: standby.Copying}}, "", 200, ""},
	} {
		operator.statuses = c.statuses
		got := httptest.NewRecorder()
		w.server.Operator().ServeHTTP(got, httptest.NewRequest(http.MethodGet, backupPath+c.query, nil))
		warning := got.Header().Get("Warning")
		if got.Code != c.code || (warning == "") != (c.warning == "") || !strings.Contains(warning, c.warning) {
			t.Errorf("%s: status %d with the warning %q, want %d and %q", name, got.Code, warning, c.code, c.warning)
		}
	}
}
