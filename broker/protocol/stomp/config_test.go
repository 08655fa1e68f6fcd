package stomp

import (
	"strings"
	"testing"
)

func TestValidationErrorIncludesTheConfigKey(t *testing.T) {
	if err := DefaultConfig().Validate(); err != nil {
		t.Fatalf("the defaults are invalid: %v", err)
	}
	for key, change := range map[string]func(*Config){
		"stomp.default_vhost":                  func(c *Config) { c.DefaultVHost = "" },
		"stomp.default_topic_exchange":         func(c *Config) { c.DefaultTopicExchange = strings.Repeat("x", 256) },
		"stomp.max_frame_size":                 func(c *Config) { c.MaxFrameSize = 1 << 30 },
		"stomp.max_frame_size_unauthenticated": func(c *Config) { c.MaxFrameSizeUnauthenticated = 0 },
		"stomp.login_timeout":                  func(c *Config) { c.LoginTimeout = 0 },
		"stomp.max_connections":                func(c *Config) { c.MaxConnections = -1 },
		"web_stomp.max_connections":            func(c *Config) { c.MaxWebConnections = -1 },
	} {
		c := DefaultConfig()
		change(&c)
		if err := c.Validate(); err == nil || !strings.HasPrefix(err.Error(), key+" = ") {
			t.Errorf("%s: Validate() = %v", key, err)
		}
	}
}
