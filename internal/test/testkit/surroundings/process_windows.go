package surroundings

// restartWithout does nothing, since Windows can't replace the program of a process.
func restartWithout([]string) {}

// resetProcess does nothing, since Windows has no umask, ignored signals or limit of open files.
func resetProcess() error { return nil }
