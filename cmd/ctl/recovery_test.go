package ctl

import (
	"regexp"
	"strings"
	"testing"
)

const standaloneRetainedWarning = "One queue group stores all retained MQTT messages. If this node has no replica of that group, ALL retained messages are lost."

func TestRecoverQueuesCommandReportsWhichMessagesWouldBeLost(t *testing.T) {
	for plan, want := range map[string]string{
		`"missing":["n2","n3"],"heir":"n1"`:                       "erases the messages that are stored only on n2, n3.",
		`"heir":"n1","lost_segments":2,"lost_segment_messages":9`: "will wait for up to 9 stream messages in 2 segment files",
		`"queues":1`:       "erases ALL messages of its queue, because",
		`"queues":0`:       "erases ALL messages of its orphaned queues",
		`"missing":["n1"]`: "erases ALL messages of its 2 queues, because no usable replica is running.",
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

func TestAForcedBootAlwaysWarnsOfNodesThatAreDown(t *testing.T) {
	r := run(t, (&fake{answers: map[string]string{"POST /standalone": `{"losses":[]}`}}).serve(t), "force_standalone_khepri_boot")
	if r.code != 0 || !strings.Contains(r.err, "Nodes that are down may hold later messages") || strings.Contains(r.err, standaloneRetainedWarning) {
		t.Errorf("exit code %d, %q", r.code, r.err)
	}
}

func TestForcedRecoverySaysWhatItDid(t *testing.T) {
	for plan, want := range map[string]string{
		`{"group":7,"heir":"n1"}`: "Queue group 7 continues from its replica on n1.",
		`{"group":7,"heir":""}`:   "Queue group 7 continues empty",
		"":                        "Nothing was changed.",
	} {
		dir := (&fake{answers: map[string]string{"GET /api/warren/recovery": "[" + plan + "]", "POST /api/warren/recovery/7": plan}}).serve(t)
		if r := run(t, dir, "recover_queues", "--force"); r.code != 0 || !strings.Contains(r.err, want) {
			t.Errorf("%s: exit code %d, %q, want %q", plan, r.code, r.err, want)
		}
		if r := run(t, dir, "recover_queues", "--force", "--dry-run"); r.code != 0 || strings.Contains(r.err, "continues") {
			t.Errorf("%s: the dry run has exit code %d, %q", plan, r.code, r.err)
		}
	}
}

func TestForgettingANodeNamesItsLastCopies(t *testing.T) {
	const intact = `"alive":true,"voter":true`
	answers := map[string]string{
		"GET /api/warren/groups": `[{"id":1,"replicas":[{"node":"n2"}]},
			{"id":2,"replicas":[{"node":"n2"},{"node":"n1",` + intact + `},{"node":"n3",` + intact + `}]},
			{"id":3,"replicas":[{"node":"n2"},{"node":"n1",` + intact + `,"missing_segments":1},{"node":"n3",` + intact + `,"missing_segments":1}]},
			{"id":4,"replicas":[{"node":"n2",` + intact + `}]},
			{"id":5,"replicas":[{"node":"n2"},{"node":"n1",` + intact + `},{"node":"n3",` + intact + `,"damaged":true}]},
			{"id":6,"replicas":[{"node":"n3"}]}]`,
		"GET /api/queues": `[{"vhost":"/","name":"solo","group":1},{"vhost":"/","name":"safe","group":2},{"vhost":"/","name":"log","group":3},
			{"vhost":"/","name":"new","group":4},{"vhost":"/","name":"corrupt","group":5},{"vhost":"/","name":"elsewhere","group":6}]`,
	}
	listed := regexp.MustCompile(`Queues: '(\w+)' in vhost '/'. Other running replicas: (.*)\.`)
	for args, want := range map[string]string{
		"--replaced --force --dry-run": "solo: none; log: n1, n3; corrupt: n1; ",
		"--replaced --force":           "solo: none; log: n1, n3; corrupt: n1; ",
		"--dry-run":                    "solo: none; log: n1, n3; new: none; corrupt: n1; ",
	} {
		r, got := run(t, (&fake{answers: answers}).serve(t), strings.Fields("forget_cluster_node n2 "+args)...), ""
		for _, m := range listed.FindAllStringSubmatch(r.err, -1) {
			got += m[1] + ": " + m[2] + "; "
		}
		if r.code != 0 || got != want {
			t.Errorf("%s: exit code %d, %q, want %q", args, r.code, r.err, want)
		}
	}
	answers["GET /api/queues"] = `[{"vhost":"/","name":"fleeting","node":"n2"},{"vhost":"/","name":"elsewhere","node":"n1"}]`
	r := run(t, (&fake{answers: answers}).serve(t), "forget_cluster_node", "n2", "--force", "--dry-run")
	if !strings.Contains(r.err, "non-durable queues. Queues: 'fleeting' in vhost '/'. Other copies: none.") {
		t.Errorf("with a non-durable queue: %q", r.err)
	}
	if r := run(t, new(fake).serve(t), "forget_cluster_node", "n2", "--replaced", "--force"); r.code != 0 || !strings.Contains(r.err, "cannot list the messages") {
		t.Errorf("without the lists: exit code %d, %q", r.code, r.err)
	}
}

func TestAForcedBootSaysWhatItDidAndWhatComesNext(t *testing.T) {
	const loss, rescue = `{"losses":["Would lose ALL messages of queue 'q'.`, "To keep the messages that a running NODE has"
	for _, c := range []struct{ response, want, unwanted string }{
		{loss + `"]}`, "Loses ALL", "Would"},
		{loss + `"]}`, "--expect 0", rescue},
		{"412 " + loss + `"]}`, "Would lose ALL", rescue},
		{"412 " + loss + ` Cannot compare with n2."]}`, "compare the messages", "Loses"},
		{"412 " + loss + ` To keep them: restore"]}`, rescue, "--expect 0"},
	} {
		r := run(t, (&fake{answers: map[string]string{"POST /standalone": c.response}}).serve(t), "force_standalone_khepri_boot")
		if text := r.out + r.err; !strings.Contains(text, c.want) || strings.Contains(text, c.unwanted) {
			t.Errorf("%s: got %q, want %q without %q", c.response, text, c.want, c.unwanted)
		}
	}
}

func TestAWarningOfALastCopyMentionsTheStandby(t *testing.T) {
	for role, mentions := range map[string]int{"primary": 1, "none": 0} {
		dir := (&fake{answers: map[string]string{
			getStandby: `{"role":"` + role + `"}`, "GET /status": "{}", "POST /reset": `"Nothing to do"`,
			"GET /api/warren/recovery": `[{"group":1,"queues":1}]`,
			"GET /api/warren/groups":   `[{"id":1,"replicas":[{"node":"n1"}]}]`,
			"GET /api/queues":          `[{"vhost":"/","name":"solo","group":1,"members":["n1"]}]`,
		}}).serve(t)
		for _, args := range []string{"recover_queues", "force_reset", "forget_cluster_node n1 --force --dry-run"} {
			if r := run(t, dir, strings.Fields(args)...); strings.Count(r.err, "The standby may have") != mentions {
				t.Errorf("%s with role %s: %q", args, role, r.err)
			}
		}
	}
}
