package main

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
)

// containerFlag is --container, which may be repeated or be a list.
type containerFlag []netip.Prefix

func (c *containerFlag) Type() string { return "subnets" }

func (c *containerFlag) String() string { return strings.Trim(fmt.Sprint(*c), "[]") }

func (c *containerFlag) Set(list string) error {
	for text := range strings.SplitSeq(list, ",") {
		p, err := netip.ParsePrefix(strings.TrimSpace(text))
		if err != nil || p != p.Masked() {
			return fmt.Errorf("%q is no subnet; write it as 10.20.0.0/16", text)
		}
		*c = append(*c, p)
	}
	return nil
}

// credential returns the variable name, or the line in the file that name_FILE names.
func credential(env func(string) string, name string) (string, error) {
	value := env(name)
	if path := env(name + "_FILE"); value == "" && path != "" {
		text, err := os.ReadFile(path)
		if err != nil {
			return "", fmt.Errorf("%s_FILE: %w", name, err)
		}
		value = strings.TrimRight(strings.TrimPrefix(string(text), "\ufeff"), "\r\n")
	}
	if value == "" {
		return "", fmt.Errorf("%s is empty; set it, or name a file with its value in %[1]s_FILE", name)
	}
	return value, nil
}
