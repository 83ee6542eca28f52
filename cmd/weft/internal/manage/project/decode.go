package project

import (
	"errors"
	"io"
	"strings"

	yaml12 "go.yaml.in/yaml/v3"
	"sigs.k8s.io/yaml"
)

// decodeFile reads the text of a user's Compose file into a value with JSON tags. It reports no error, because Compose
// reports a file that it cannot parse. whole is false for such a file, and for one with further documents.
//
// The decoder for JSON tags follows YAML 1.1, in which names such as n, y and off are booleans. Compose takes them for
// text, and so does the first decoder, whose encoder puts them in quotes.
func decodeFile(text string, into any) (whole bool) {
	var values any
	decoder := yaml12.NewDecoder(strings.NewReader(text))
	if decoder.Decode(&values) != nil {
		return false
	}
	quoted, _ := yaml12.Marshal(values) // What has been decoded can be encoded.
	if yaml.Unmarshal(quoted, into) != nil {
		return false
	}
	return errors.Is(decoder.Decode(new(any)), io.EOF)
}
