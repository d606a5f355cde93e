module cards

go 1.24
