package control

import (
	"fmt"
	"os"
	"strings"
)

// HostName returns this machine's name without the domain. The result is the default node name.
func HostName() (string, error) {
	host, err := os.Hostname()
	if err != nil {
		return "", fmt.Errorf("cannot determine the hostname: %w", err)
	}
	host, _, _ = strings.Cut(host, ".")
	return host, nil
}
