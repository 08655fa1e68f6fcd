package ctl

import (
	"strings"
	"testing"
)

func TestRecoverQueuesCommandReportsWhichMessagesWouldBeLost(t *testing.T) {
	for plan, want := range map[string]string{
		`"missing":["n2","n3"],"heir":"n1"`:                       "erases the messages that are stored only on n2, n3.",
		`"heir":"n1","lost_segments":2,"lost_segment_messages":9`: "will wait for up to 9 stream messages in 2 segment files",
		`"queues":1`: "erases ALL messages of its queue, because",
		`"queues":0`: "erases ALL messages of its orphaned queues",
		`"missing":["n1"],"emptied_queues":["q"]`:                              "erases ALL messages of its 2 queues, because no usable replica is running (including q).",
		`"missing":["n1"],"corrupt":["n1"],"heir":"n1","unreadable_entries":3`: "erases the publishes and acknowledgements in the last 3 log entries on n1. The corrupt data on n1",
	} {
		answers := map[string]string{"GET /api/warren/recovery": `[{"group":7,"queues":2,` + plan + `}]`}
		if r := run(t, (&fake{answers: answers}).serve(t), "recover_queues"); r.code != 0 || !strings.Contains(r.err, want) {
			t.Errorf("%s: exit code %d, %q, want %q", plan, r.code, r.err, want)
		}
	}
}

func TestRecoveryWarningsNameRetainedMessages(t *testing.T) {
	for plan, want := range map[string]string{
		`"queues":0`:  "erases ALL retained MQTT messages of the cluster, because",
		`"queues":2`:  "erases ALL retained MQTT messages of the cluster and ALL messages of its 2 queues",
		`"heir":"n1"`: "This group stores all retained MQTT messages",
	} {
		answers := map[string]string{"GET /api/warren/recovery": `[{"group":7,"stores_retained_messages":true,` + plan + `}]`}
		r := run(t, (&fake{answers: answers}).serve(t), "recover_queues")
		if r.code != 0 || !strings.Contains(r.err, want) {
			t.Errorf("%s: exit code %d, %q, want %q", plan, r.code, r.err, want)
		}
	}
	r := run(t, (&fake{answers: map[string]string{"POST /standalone": ""}}).serve(t), "force_standalone_khepri_boot")
	if r.code != 0 || !strings.Contains(r.err, standaloneRetainedWarning) {
		t.Errorf("force_standalone_khepri_boot: exit code %d, %q", r.code, r.err)
	}
}
