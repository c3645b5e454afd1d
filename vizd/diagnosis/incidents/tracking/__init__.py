"""What has happened: problems and absences, grouped into the records of open incidents."""
