package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDevTakesDownOnlyTheNamedClusterOfARunningPair(t *testing.T) {
	d := &dev{data: t.TempDir()}
	must(t, os.Mkdir(filepath.Join(d.data, "east1"), 0o750))
	for name, want := range map[string]string{"north": "there is no cluster", devEast: "is not running"} {
		if err := d.switchSide(t.Context(), name, true); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", name, err, want)
		}
	}
	lock, err := lockDataDir(d.data, "")
	must(t, err)
	defer lock.Close()
	must(t, d.switchSide(t.Context(), devEast, true))
	if east, west := d.newSide(devEast, 0).isDown(), d.newSide(devWest, 0).isDown(); !east || west {
		t.Errorf("east is down: %t, west is down: %t", east, west)
	}
}

func TestDevSaysWhichClusterItStarts(t *testing.T) {
	one := &dev{nodes: 1, data: "data"}
	for want, d := range map[string]*dev{
		"starting 3 nodes, data in data":                {nodes: 3, data: "data"},
		"starting 1 node of cluster east, data in data": one.newSide(devEast, 0),
		"starting 1 node of cluster west, data in data": one.newSide(devWest, devWestOffset),
	} {
		if got := d.startingLine(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
