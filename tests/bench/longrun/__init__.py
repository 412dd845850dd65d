"""The parts of endurance.py."""
