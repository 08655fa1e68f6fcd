//go:build system

package promises

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

var (
	referenceRow = regexp.MustCompile("(?m)^\\| (`[^|]*`) \\| (?:`--([a-z0-9-]+)`)? \\|")
	variableName = regexp.MustCompile(`\b(?:WARREN|RABBITMQ)_[A-Z0-9_]+\b`)
)

// The test configures the current build with every setting and variable in the release's reference documentation. A build supports a name
// if `config show` reports that name as the source of a value, even an invalid one.
func TestConfigKeysAndEnvVarsFromEarlierReleasesAreStillRecognized(t *testing.T) {
	got := make(names) // the names that the current build reads
	eachRelease(t, func(t *testing.T, released, current build) {
		reference := released.run(t, "warren", nil, "config", "reference").stdout
		var keys []string
		variables := variableName.FindAllString(reference, -1)
		for _, row := range referenceRow.FindAllStringSubmatch(reference, -1) {
			keys = append(keys, strings.Split(strings.NewReplacer("`", "", "*", "1").Replace(row[1]), ", ")...)
			if row[2] != "" {
				variables = append(variables, "WARREN_"+strings.ToUpper(strings.ReplaceAll(row[2], "-", "_")))
			}
		}
		for _, v := range slices.Clone(variables) {
			variables = append(variables, v+"_FILE")
		}
		// Skip the variables that select configuration files. The test's dummy value is not a valid path, so `config show` would fail
		// before it reported any other setting.
		variables = slices.DeleteFunc(variables, func(v string) bool { return strings.Contains(v, "_CONFIG") && !strings.Contains(v, "DECODER") })
		// Skip this variable. The documentation mentions it only as an example of an ignored variable.
		variables = slices.DeleteFunc(variables, func(v string) bool { return v == "RABBITMQ_SERVICE_HOST" })

		keys, variables = slices.Compact(slices.Sorted(slices.Values(keys))), slices.Compact(slices.Sorted(slices.Values(variables)))

		documented := make(names)
		for _, name := range slices.Concat(keys, variables) {
			documented[name] = true
		}
		samples := append(released.since(level.Fourth, "stream.frame_max", "WARREN_STREAM_LISTEN"),
			"heartbeat", "listeners.tcp", "listeners.tcp.1", "WARREN_SEEDS", "WARREN_SECRET_FILE", "RABBITMQ_DEFAULT_USER")
		samples = append(samples, released.since(level.Sixth, "queues_per_group", "WARREN_BALANCE_QUEUES")...)
		documented.require(t, append(samples, released.since(level.Fifth, "object_store", "WARREN_STREAM_LOSS_WAIT")...)...)

		// Probing takes many processes, so ask the release only about the names that the current build does not read.
		dropRead := func() {
			isRead := func(name string) bool { return got[name] }
			keys, variables = slices.DeleteFunc(keys, isRead), slices.DeleteFunc(variables, isRead)
		}
		dropRead()
		maps.Copy(got, current.readSettings(t, keys, variables))
		if got["WARREN_SEEDS_FILE"] {
			t.Fatal("the probe reports an effect of WARREN_SEEDS_FILE, which does not exist")
		}
		dropRead()
		want := released.readSettings(t, keys, variables)
		for _, name := range slices.Concat(keys, variables) {
			if !want[name] && !strings.HasSuffix(name, "_FILE") { // a _FILE name may have no effect, because only secret settings have such a variable
				t.Errorf("neither build shows an effect of %s; add a value that they accept to probeValues", name)
			}
		}
		check(t, want.missing(got))
	})
}

func (b build) readSettings(t *testing.T, keys, variables []string) names {
	dir := t.TempDir()
	file, valueFile := filepath.Join(dir, "probe.conf"), filepath.Join(dir, "value")
	check(t, os.WriteFile(valueFile, []byte(probeValue), 0o600))
	read := make(names)
	for _, value := range probeValues {
		unread := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return read[key] })
		probe(read, unread, func(keys []string) (sources []string, out output) {
			var lines strings.Builder
			for i, key := range keys {
				fmt.Fprintf(&lines, "%s = %s\n", key, valueFor(key, value))
				sources = append(sources, fmt.Sprintf("probe.conf:%d", i+1))
			}
			for _, key := range keys { // a directory of revocation lists is valid only together with its source
				if source, ok := strings.CutSuffix(key, ".path"); ok && strings.HasSuffix(source, ".crl_sources.1") && !slices.Contains(keys, source) {
					fmt.Fprintf(&lines, "%s = %s\n", source, valueFor(source, value))
				}
			}
			check(t, os.WriteFile(file, []byte(lines.String()), 0o600))
			return sources, b.run(t, "warren", nil, "config", "show", "--config", file, "--lenient-config")
		})
	}
	probe(read, variables, func(variables []string) ([]string, output) {
		var env []string
		for _, v := range variables {
			if strings.HasSuffix(v, "_FILE") {
				env = append(env, v+"="+valueFile)
			} else {
				env = append(env, v+"="+valueFor(v, probeValue))
			}
		}
		return variables, b.run(t, "warren", env, "config", "show", "--config", "none")
	})

	// Test the variables that select configuration files separately.
	check(t, os.WriteFile(file, []byte("heartbeat = 7\n"), 0o600))
	for _, v := range []string{"WARREN_CONFIG", "RABBITMQ_CONFIG_FILE", "RABBITMQ_CONFIG_FILES"} {
		if strings.Contains(b.run(t, "warren", []string{v + "=" + file}, "config", "show").stdout, "probe.conf:1") {
			read[v] = true
		}
	}
	return read
}

// probeValue is the dummy value used to test whether a build reads a setting. It is long enough for a cluster secret. Most settings reject
// it, but the resulting error also shows that the setting is read.
const probeValue = "probe-probe-probe-probe-probe-probe"

// probeValues lists the dummy values that the test tries until a setting accepts one. A valid value matters for the settings of a disabled
// plugin, because `config show` omits such a setting if its value is invalid.
var probeValues = []string{probeValue, "true", "5", "20000", "amqp_1_0", "quorum", "distinguished_name", "dns", "verify_peer", "binary", "wildcard"}

// valueFor returns the dummy value to try for a setting. A few settings silently ignore invalid values, which would make them look
// unsupported, so valueFor substitutes a valid value for them.
func valueFor(name, value string) string {
	switch {
	case strings.HasSuffix(name, ".versions.1"):
		return "tlsv1.2"
	case strings.HasSuffix(name, ".ciphers.1"):
		return "ECDHE-RSA-AES128-GCM-SHA256"
	case strings.HasSuffix(name, ".crl_sources.1"):
		return "dir"
	case name == "RABBITMQ_LOG":
		return "debug"
	}
	return value
}

var sourceName = regexp.MustCompile(`probe\.conf:\d+|` + variableName.String())

// probe finds out which of the candidate settings a build reads, and adds them to the set read. The show callback runs the build with the
// given settings, and returns the text to look for per setting, along with the output. One setting can hide another, by overriding it as an
// alias or by failing first. So probe retries the settings missing from the output, and bisects them if necessary.
func probe(read names, candidates []string, show func([]string) (sources []string, out output)) {
	if len(candidates) == 0 {
		return
	}
	sources, out := show(candidates)
	mentioned := sourceName.FindAllString(out.stdout+out.stderr, -1)
	var rest []string
	for i, name := range candidates {
		if slices.Contains(mentioned, sources[i]) {
			read[name] = true
		} else {
			rest = append(rest, name)
		}
	}
	switch {
	case len(rest) < len(candidates):
		probe(read, rest, show)
	case out.code == 0 && !strings.Contains(out.stdout, probeValue): // none of the remaining names has an effect
	case len(rest) == 1: // the one remaining name has an effect, although the output does not mention it
		read[rest[0]] = true
	default:
		probe(read, rest[:len(rest)/2], show)
		probe(read, rest[len(rest)/2:], show)
	}
}
