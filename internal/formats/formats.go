// Package formats knows what each release can read. Messages name releases, because users know no format's number.
package formats

// A Release has the newest format that it reads, and whether it reads a rotated key from the data directory.
type Release struct {
	Name       string
	Reads      int
	RotatedKey bool
}

// Releases are in the order of their age, the oldest first.
func Releases() []Release {
	return []Release{
		{Name: "0.1.0", Reads: 4},
		{Name: "0.2.0", Reads: 5},
		{Name: "0.3.0", Reads: 7, RotatedKey: true},
		{Name: "0.4.0", Reads: 9, RotatedKey: true},
		{Name: "0.5.0", Reads: 10, RotatedKey: true},
		{Name: "0.6.0", Reads: 11, RotatedKey: true},
		{Name: "0.7.0", Reads: 11, RotatedKey: true},
	}
}

// Readers names the releases that read a format, such as "0.4.0 or later".
func Readers(format int) string {
	all := Releases()
	for _, r := range all {
		if r.Reads >= format {
			return r.Name + " or later"
		}
	}
	return "a release after " + all[len(all)-1].Name
}
