"""What all other packages use: errors, core types, settings, time, processes, files, YAML and safety."""
