package auth

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestRefusalLoggingIsRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		to := slog.New(slog.NewTextHandler(&log, nil))
		var r Refusals
		for range 3 * refusalsMax {
			r.Log(to, "refused", "user", "a")
		}
		if got := log.String(); strings.Count(got, "level=WARN msg=refused user=a\n") != refusalsMax || strings.Count(got, "\n") != refusalsMax+1 ||
			!strings.HasSuffix(got, `msg="too many similar warnings; temporarily not logging them" last=refused at_most=10s`+"\n") {
			t.Errorf("%d lines, the last of them\n%s", strings.Count(got, "\n"), got[max(len(got)-200, 0):])
		}
		log.Reset()
		time.Sleep(refusalsTime)
		r.Log(to, "refused")
		r.Log(to, "refused")
		if got := log.String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, "msg=refused left_out_before=200\n") || !strings.HasSuffix(got, "msg=refused\n") {
			t.Error(got)
		}
	})
}
