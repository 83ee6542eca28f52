package record

// OptionNames returns all names of network options.
func OptionNames() (list []string) {
	for name := range networkParsers {
		list = append(list, name)
	}
	return list
}
