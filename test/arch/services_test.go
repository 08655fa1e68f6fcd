package arch

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// releasedServices is final. The client interfaces of these services are public, so they can never gain a method.
var releasedServices = strings.Fields(`Backup Bootstrap Edge Flows LiveData Meta MetaDeletions MetaLeases MetaProgress Quota Raft Relay Repair
	Reservations Retained Roster SegmentLoss SegmentObjects SegmentRepair Segments StandbyGroups StreamRead StreamTracking Transactions`)

func TestNewGRPCServicesAreInternal(t *testing.T) {
	files, err := filepath.Glob("../../proto/*.proto")
	if err != nil || len(files) == 0 {
		t.Fatalf("found no .proto files: %v", err)
	}
	const internal = `option go_package = "` + module + `internal/nodepb";`
	service := regexp.MustCompile(`(?m)^\s*service\s+(\w+)`)
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range service.FindAllStringSubmatch(string(text), -1) {
			if !slices.Contains(releasedServices, match[1]) && !strings.Contains(string(text), internal) {
				t.Errorf("%s: the service %s would become public; declare it in a file with %s", file, match[1], internal)
			}
		}
	}
}
