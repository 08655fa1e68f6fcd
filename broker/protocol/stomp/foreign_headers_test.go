package stomp

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
)

func TestIgnoredHeadersOfActiveMQCauseOneWarningPerConnection(t *testing.T) {
	for headers, want := range map[string]string{
		"AMQ_SCHEDULED_DELAY:5000":                "header=AMQ_SCHEDULED_DELAY use=x-deliver-at",
		"expires:1900000000000":                   "header=expires use=expiration",
		"expires:0":                               "",
		"expires:1900000000000|expiration:5000":   "",
		"AMQ_SCHEDULED_DELAY:5000|x-deliver-at:0": "",
	} {
		var log bytes.Buffer
		run(t, func(t *testing.T, r *rig) {
			r.coreCfg.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
			a := r.connect()
			for range 2 {
				a.send("SEND|destination:q|receipt:r|" + headers)
				a.expect("RECEIPT")
			}
		})
		if got := log.String(); strings.Count(got, "STOMP header has no effect") != min(len(want), 1) || !strings.Contains(got, want) {
			t.Errorf("%s: logged %q, want %q", headers, got, want)
		}
	}
}
