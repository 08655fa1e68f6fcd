package config

import (
	"strings"
	"testing"
)

func TestFormerAMQP10PluginKeysCauseAWarningWithAdvice(t *testing.T) {
	for line, advice := range map[string]string{
		"amqp1_0.default_user = guest":        "anonymous_login_user",
		"amqp1_0.default_vhost = orders":      "vhost:NAME",
		"amqp1_0.protocol_strict_mode = true": "never ignored",
	} {
		s, err := with(line).load()
		if err != nil || len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0], "has no effect in Warren: ") || !strings.Contains(s.Warnings[0], advice) {
			t.Errorf("%s: %q, %v", line, s.Warnings, err)
		}
	}
}
