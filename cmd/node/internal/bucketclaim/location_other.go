//go:build !linux

package bucketclaim

func creationTime(string) string { return "" }

func bootID() string { return "" }
