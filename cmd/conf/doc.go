// Package conf parses the rabbitmq.conf format and lists RabbitMQ's configuration keys.
//
// A file has one setting per line, in the form "key.sub = value". A "#" starts a comment. A value needs single quotes if it contains "#" or
// has leading or trailing spaces. A multiline value needs triple single quotes. A line such as "include conf.d/*.conf" includes other
// files. Within a value, $(NAME) expands to the value of another key or of an environment variable. A value of the form $(<file) expands to
// the file's contents.
//
// The package accesses files and environment variables only through the Sources passed to Merge. For any input, Parse returns the valid
// settings and an error for each invalid line.
package conf
