"""A web application that counts the words of an uploaded text with many tasks."""
