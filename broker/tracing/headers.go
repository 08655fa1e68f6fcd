package tracing

import (
	"fmt"
	"net/url"
	"regexp"
	"strings"
)

// The names and values that gRPC accepts as text metadata.
var (
	headerName  = regexp.MustCompile(`^[0-9a-z_.-]+$`)
	headerValue = regexp.MustCompile(`^[ -~]*$`)
)

// ParseHeaders reads headers in the format of OTEL_EXPORTER_OTLP_HEADERS: name=value pairs separated by commas, with percent-encoded values.
// An error does not quote the text, which usually holds a credential.
func ParseHeaders(text string) (map[string][]string, error) {
	headers := make(map[string][]string)
	for i, pair := range strings.Split(text, ",") {
		if strings.TrimSpace(pair) == "" {
			continue
		}
		name, encoded, found := strings.Cut(pair, "=")
		name = strings.ToLower(strings.TrimSpace(name))
		value, err := url.PathUnescape(strings.TrimSpace(encoded))
		switch {
		case !found || !headerName.MatchString(name):
			return nil, fmt.Errorf("header %d is not of the form name=value", i+1)
		case err != nil || !headerValue.MatchString(value):
			return nil, fmt.Errorf("the value of header %d is invalid; use printable ASCII, and write %% as %%25", i+1)
		}
		headers[name] = append(headers[name], value)
	}
	return headers, nil
}
