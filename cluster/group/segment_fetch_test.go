package group

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestRepairsOfSegmentFilesAreLogged(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w, ps, l := archived(t, 0, 2, three...)
		p := without(ps, l)[0]
		missing, corrupt := fileOf(p, 0), fileOf(p, 1)
		p.stop()
		must(t, w.disks[p.id].fs.Remove(fileName(missing)))
		flipBit(t, p, corrupt, inMessage(3))
		var logged bytes.Buffer
		w.logger = slog.New(slog.NewTextHandler(&logged, nil))
		p = w.start(p.id, three...)
		notice(t, p, corrupt)
		awaitFiles(t, 2, p)
		time.Sleep(time.Second)
		p.stop()
		for event, file := range map[string]string{
			"missing stream segment file fetched from another replica":  missing.String(),
			"corrupt stream segment file repaired from another replica": corrupt.String(),
		} {
			_, rest, _ := strings.Cut(logged.String(), event)
			if line, _, _ := strings.Cut(rest, "\n"); !strings.Contains(line, file) {
				t.Errorf("the log lacks %q for %s:\n%s", event, file, &logged)
			}
		}
	})
}
