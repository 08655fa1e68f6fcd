package s3

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"gopkg.in/ini.v1"
)

// servicesFound is a key of readProfile's result. It is set if the services section that the profile names exists.
const servicesFound = "services."

var inlineComments = regexp.MustCompile(`\s[#;].*`)

func profileName() string { return cmp.Or(os.Getenv("AWS_PROFILE"), "default") }

// readProfile returns the selected profile's keys from the AWS configuration and credentials files, in lowercase. A nested key has a name
// such as "s3.addressing_style", and the keys of the profile's services section start with "services.". With an error, it returns the
// keys of the files that it has read.
func readProfile() (map[string]string, error) {
	name, keys := profileName(), make(map[string]string)
	for _, f := range []struct{ variable, base string }{{"AWS_CONFIG_FILE", "config"}, {"AWS_SHARED_CREDENTIALS_FILE", "credentials"}} {
		path := os.Getenv(f.variable)
		named := path != ""
		if !named {
			home, err := os.UserHomeDir()
			if err != nil {
				continue // a service may have no home directory
			}
			path = filepath.Join(home, ".aws", f.base)
		}
		data, err := os.ReadFile(path)
		if !named && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR)) {
			continue // or one that it cannot use
		} else if err != nil {
			return keys, fmt.Errorf("cannot read the AWS %s file: %w", f.base, err)
		}
		file, err := ini.LoadSources(ini.LoadOptions{SpaceBeforeInlineComment: true, AllowNestedValues: true, InsensitiveKeys: true}, data)
		if err != nil { // the parser's error quotes the line
			return keys, fmt.Errorf("the AWS %s file %s has a syntax error", f.base, path)
		}
		copyKeys(keys, "", file.Section(name))
		copyKeys(keys, "", file.Section("profile "+name))
		if services := "services " + keys["services"]; file.HasSection(services) {
			keys[servicesFound] = "true"
			copyKeys(keys, "services.", file.Section(services))
		}
	}
	return keys, nil
}

func copyKeys(keys map[string]string, prefix string, section *ini.Section) {
	for _, key := range section.Keys() {
		keys[prefix+key.Name()] = key.Value()
		for _, line := range key.NestedValues() { // a comment yields a key that starts with # or ;, which is never looked up
			if name, value, ok := strings.Cut(inlineComments.ReplaceAllString(line, ""), "="); ok {
				keys[prefix+key.Name()+"."+strings.ToLower(strings.TrimSpace(name))] = strings.Trim(value, " \t\"'")
			}
		}
	}
}

// profileEndpoint returns the profile's address for S3, or "". The AWS CLI reads the first two keys, in this order. Its endpoint plugin
// reads the others, and the guides of several stores use them.
func profileEndpoint(profile map[string]string) string {
	return cmp.Or(profile["services.s3.endpoint_url"], profile["endpoint_url"], profile["s3.endpoint_url"], profile["s3api.endpoint_url"])
}
