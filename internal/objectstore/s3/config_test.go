package s3

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseURL(t *testing.T) {
	for text, want := range map[string]Location{"s3://bucket": {"bucket", ""}, "s3://bucket/": {"bucket", ""}, "s3://my.bucket/a/b%20c/": {"my.bucket", "a/b%20c"}} {
		if got, err := ParseURL(text); err != nil || got != want {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
}

func TestInvalidURLsAreNotRepeated(t *testing.T) {
	isolate(t)
	for _, text := range []string{
		"", "HIDDEN", "https://HIDDEN/x", "s3://", "s3://b/HIDDEN", "s3://id:HIDDEN@bucket", "s3://HIDDEN:se/cret@bucket", "s3://id:HIDDEN/x",
		"s3://bucket?key=HIDDEN", "s3://bucket//HIDDEN", "s3://bucket/../HIDDEN", "s3://bucket/HIDDEN\n",
	} {
		if _, err := Open(Config{URL: text}); err == nil || strings.Contains(err.Error(), "HIDDEN") {
			t.Errorf("URL %q: %v", text, err)
		}
	}
	for _, text := range []string{
		"HIDDEN:9000", "ftp://HIDDEN", "https://", "https://HIDDEN@host", "https://id:HIDDEN/x@host", "https://id:HIDDEN", "https://host/HIDDEN",
		"https://host?HIDDEN", "https://HIDDEN:70000", "https://-HIDDEN",
	} {
		t.Setenv("AWS_ENDPOINT_URL", text)
		for _, endpoint := range []string{text, ""} {
			if _, err := Open(Config{URL: "s3://bucket", Endpoint: endpoint}); err == nil || strings.Contains(err.Error(), "HIDDEN") {
				t.Errorf("endpoint %q: %v", text, err)
			}
		}
	}
}

func FuzzParseURL(f *testing.F) {
	f.Add("s3://bucket/a/b/")
	f.Fuzz(func(t *testing.T, text string) {
		if location, err := ParseURL(text); err == nil {
			if again, err := ParseURL(location.String()); err != nil || again != location {
				t.Errorf("%+v became %+v: %v", location, again, err)
			}
		}
	})
}

func TestEndpointOfTheProfileIsNotIgnored(t *testing.T) {
	const profile = "[default]\nendpoint_url = http://127.0.0.1:1\n"
	for want, variables := range map[string]map[string]string{
		"https://" + amazon:  {},
		"http://127.0.0.1:1": {"AWS_CONFIG_FILE": writeFile(t, profile), "AWS_SHARED_CREDENTIALS_FILE": t.TempDir() + "/not-yet-written"},
		"http://127.0.0.1:2": {"AWS_CONFIG_FILE": writeFile(t, profile), "AWS_ENDPOINT_URL": "http://127.0.0.1:2"},
		"must have the form": {"AWS_CONFIG_FILE": writeFile(t, "[default]\nendpoint_url = store\n")},
		"does not exist":     {"AWS_CONFIG_FILE": writeFile(t, profile+"services = own\n")},
		"http://127.0.0.1:3": {"AWS_CONFIG_FILE": writeFile(t, profile+"services = own\n[services own]\ns3 =\n  endpoint_url = http://127.0.0.1:3\n")},
		"http://127.0.0.1:4": {"AWS_CONFIG_FILE": writeFile(t, "[default]\ns3 =\n  endpoint_url = http://127.0.0.1:4 # ours\n  # endpoint_url = x\nregion = r\n")},
		"http://127.0.0.1:5": {"AWS_CONFIG_FILE": writeFile(t, "[default]\r\nS3API =\r\n\tENDPOINT_URL=http://127.0.0.1:5\r\n")},
		"http://127.0.0.1:6": {"AWS_CONFIG_FILE": writeFile(t, "[default]\nEndpoint_URL = http://127.0.0.1:6\ns3 =\n  endpoint_url = http://127.0.0.1:1\n")},
		"syntax error":       {"AWS_CONFIG_FILE": writeFile(t, profile+"[")},
	} {
		setenv(t, variables)
		if got := fmt.Sprint(Config{}.endpoint()); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
