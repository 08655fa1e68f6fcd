package config

import (
	"slices"
	"strings"
	"testing"
)

func TestValidationErrorsIncludeTheLineNumberAndConfigKey(t *testing.T) {
	for line, want := range map[string]string{
		"default_queue_type = qourum":   `default_queue_type: invalid value "qourum"; use one of: classic, quorum, stream`,
		"frame_max = 100":               "frame_max: 100 is out of range; use 8192 to 67108864 bytes",
		"frame_max = 4096":              "frame_max: 4096 is below initial_frame_max, which defaults to 8192; raise frame_max or lower initial_frame_max",
		"initial_frame_max = 200000":    "initial_frame_max: 200000 is above frame_max, which is 131072; lower initial_frame_max or raise frame_max",
		"max_message_size = 600MiB":     "max_message_size: 629145600 bytes is above the maximum of 536870912 bytes (512 MiB)",
		"listeners.tcp.default = 15672": "listeners.tcp.default: address :15672 is also used by management.tcp.port (default value); give each listener its own port",
		"management.tcp.port = 5672":    "management.tcp.port: address :5672 is also used by listeners.tcp.default (default value); give each listener its own port",
	} {
		s, err := with("# comment", line).load("--name", "n")
		if err == nil {
			err = s.Check()
		}
		if want = "/etc/rabbitmq/rabbitmq.conf:2: " + want; err == nil || err.Error() != want {
			t.Errorf("%s:\ngot  %v\nwant %s", line, err, want)
		}
	}
}

func TestSuspiciousValuesAreWarningsNotErrors(t *testing.T) {
	for line, want := range map[string]string{
		"default_permissions.read = (": `rabbitmq.conf:1: default_permissions.read: "(" is not a valid regular expression`,
		"default_users.app.write = [":  `default_users.app.write: "[" is not a valid regular expression`,
		"transient_bytes = 2GiB":       "rabbitmq.conf:1: transient_bytes: 2048 MiB is more than the node's memory (1024 MiB)",
		"transient_bytes = 512MiB":     "",
	} {
		s, err := with(line).load("--name", "n", "--memory", "1GiB")
		if err == nil {
			err = s.Check()
		}
		if got := strings.Join(s.Warnings, "\n"); err != nil || !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("%s: error %v, warnings %q; want %q", line, err, got, want)
		}
	}
}

func TestDeprecatedNamesStillWork(t *testing.T) {
	for _, row := range New().table {
		if row.OldFlag == "" {
			continue
		}
		value := "1000"
		if row.Value.Set(value) != nil {
			value = row.Default
		}
		expect := func(m machine, source string, flags ...string) {
			t.Helper()
			s, err := m.load(flags...)
			if err != nil || !slices.ContainsFunc(s.table, func(r *Setting) bool { return r.Flag == row.Flag && r.setAs == source && r.Value.String() == value }) {
				t.Errorf("--%s was not set by %s: %v", row.Flag, source, err)
			}
		}
		oldFlag, oldVariable := "--"+row.OldFlag, variableOf(row.OldFlag)
		expect(machine{}, oldFlag, oldFlag, value)
		expect(machine{}, "--"+row.Flag, "--"+row.Flag, value, oldFlag, value)
		expect(machine{environment: map[string]string{oldVariable: value}}, oldVariable)
		if row.Keys == "" {
			expect(with(keyOf(row.OldFlag)+" = "+value), keyOf(row.OldFlag))
		}
		if row.mayBeInFile() {
			files := map[string]string{"/value": value}
			expect(machine{files: files}, oldFlag+"-file", oldFlag+"-file", "/value")
			expect(machine{files: files, environment: map[string]string{oldVariable + "_FILE": "/value"}}, oldVariable+"_FILE")
		}
	}
}

// Each setting's description must start with a capital letter and end with a period.
func TestDescriptionsAreSentences(t *testing.T) {
	topics := Topics()
	for _, part := range New().parts() {
		if !slices.ContainsFunc(topics, func(topic Topic) bool { return topic.Name == part.topic }) {
			t.Errorf("%s: unknown topic %q", part.title, part.topic)
		}
		for _, row := range part.rows {
			if m := row.Meaning; m[0] < 'A' || m[0] > 'Z' || !strings.HasSuffix(m, ".") {
				t.Errorf("%s: %q", row.Key(), m)
			}
		}
	}
}
