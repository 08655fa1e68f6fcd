package config

import "path/filepath"

// backgroundLogBytes is the size at which the default log file of a background process is rotated.
const backgroundLogBytes = 64 << 20

// LogToFile turns the console log off, for a process in the background. If no log file is configured, the console's lines go to
// warren.log in the data directory. Call it after Load.
func (s *Settings) LogToFile() {
	s.console = false
	if s.log.File.Name != "" {
		return
	}
	s.log.File.Name = filepath.Join(s.Node.DataDir, "warren.log")
	if !s.isSet("log-file-level") {
		s.log.InFile.Level = s.log.OnConsole.Level
	}
	if !s.isSet("log-file-format") {
		s.log.InFile.JSON = s.log.OnConsole.JSON
	}
	if !s.isSet("log-file-size") && !s.isSet("log-file-date") {
		s.log.File.Size = backgroundLogBytes
	}
}

// LogFile returns the path of the log file, or "" if there is none.
func (s *Settings) LogFile() string { return s.log.File.Name }
