// Package conf parses the rabbitmq.conf format and knows RabbitMQ's keys.
//
// A file has one setting per line, in the form "key.sub = value". A # starts a comment. A value
// that contains # or has leading or trailing spaces is enclosed in single quotes, and a multiline
// value in three single quotes. "include conf.d/*.conf" includes other files. $(NAME) in a value
// expands to another key or an environment variable, and the value $(<file) is the file's contents.
//
// The package opens no files and reads no environment variables itself; Merge gets them from its
// Sources. For any input, Parse returns the valid settings and an error for each invalid line.
package conf
