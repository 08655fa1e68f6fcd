package ctl

import (
	"slices"
	"strings"
)

// hidePasswords returns the arguments for repeating them in an error. It hides the value of --password,
// and addresses that may hold a password. They need not be valid URLs, so no part of them is kept.
func hidePasswords(args []string) []string {
	const hidden = "(hidden)"
	shown := slices.Clone(args)
	for i, arg := range args {
		flag, value, inline := strings.Cut(arg, "=")
		prefix := flag + "="
		if !inline || !strings.HasPrefix(arg, "--") {
			flag, value, prefix = "", arg, ""
			if i > 0 {
				flag = args[i-1]
			}
		}
		scheme, _, _ := strings.Cut(value, "://")
		isAddress := slices.Contains([]string{"--url", "--from", "--from-amqp", "--to-amqp"}, flag) || slices.Contains([]string{"http", "https", "amqp", "amqps"}, scheme)
		if flag == "--password" || isAddress && strings.ContainsAny(value, "@?") {
			shown[i] = prefix + hidden
		}
	}
	return shown
}
