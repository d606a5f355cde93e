@"{program}" {name} %*
