module cards

go 1.27
